"""Advice that lets root of one node log in to another, for migrations over SSH.

The public keys come over vmferry's own connections. So no password is needed, which a stock sshd
does not accept from root, and no host key is taken on trust.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

from backends.doctor.context import CheckContext
from backends.doctor.uris import host_of, user_of
from backends.model.findings import Fix, Probe

_IDENTITY = "/root/.ssh/id_ed25519"
_HOST_KEY = "/etc/ssh/ssh_host_ed25519_key"
PUBLIC_KEYS = Probe.of(
    "ssh public keys", "grep", "-Hs", "^ssh-", f"{_IDENTITY}.pub", f"{_HOST_KEY}.pub"
)


def trust_host(context: CheckContext, source: str, target: str, uri: str) -> Iterator[Fix]:
    host, key = host_of(uri), _public_key(context, target, _HOST_KEY)
    if key is None:
        yield Fix((f"ssh-keyscan -t ed25519 {shlex.quote(host)} >> /root/.ssh/known_hosts",))
        yield Fix((f"ssh-keygen -lf {_HOST_KEY}.pub",), node=target)
        yield Fix((f"ssh-keygen -lF {shlex.quote(host)}    # must print the same fingerprint",))
        return
    yield Fix(("mkdir -p -m 700 /root/.ssh", _append(f"{host} {key}", "/root/.ssh/known_hosts")))
    if _public_key(context, source, _IDENTITY) is None:
        yield _create_identity()


def authorize(context: CheckContext, source: str, target: str, uri: str) -> Iterator[Fix]:
    user, key = user_of(uri), _public_key(context, source, _IDENTITY)
    if key is None:
        yield _create_identity()
    if user != "root" or not context.output(source, PUBLIC_KEYS.name).lines:
        yield Fix(
            (shlex.join(("ssh-copy-id", "-i", f"{_IDENTITY}.pub", f"{user}@{host_of(uri)}")),)
        )
    elif key is not None:
        entry = _append(f"{key} root@{source}", "/root/.ssh/authorized_keys")
        yield Fix(("mkdir -p -m 700 /root/.ssh", entry), node=target)


def _create_identity() -> Fix:
    create = f"[ -e {_IDENTITY} ] || ssh-keygen -t ed25519 -N '' -f {_IDENTITY}"
    return Fix((create, "# then run the doctor again: it says where the key is missing"))


def _public_key(context: CheckContext, node: str, path: str) -> str | None:
    pattern = rf"^{re.escape(path)}\.pub:(ssh-ed25519 [A-Za-z0-9+/=]+)"
    match = re.search(pattern, context.output(node, PUBLIC_KEYS.name).stdout, re.MULTILINE)
    return match[1] if match else None


def _append(line: str, file: str) -> str:
    return f"echo {shlex.quote(line)} >> {file}"
