"""Advice that lets root of one node log in to another, for migrations over SSH.

The public keys come over vmferry's own connections. So no password is needed, which a stock sshd
does not accept from root, and no host key is taken on trust.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence

from backends.doctor.checks.network.sshd import Settings
from backends.doctor.context import CheckContext
from backends.doctor.uris import host_of, user_of
from backends.model.findings import Fix, Probe

_IDENTITY = "/root/.ssh/id_{}"
_HOST_KEY = "/etc/ssh/ssh_host_{}_key"
_KINDS = ("ed25519", "ecdsa", "rsa")
"""In the order of preference. Each is a part of the names of its algorithms."""
_FIPS = "/proc/sys/crypto/fips_enabled"
_FILES = [f"{path.format(kind)}.pub" for path in (_IDENTITY, _HOST_KEY) for kind in _KINDS]
PUBLIC_KEYS = Probe.of("ssh public keys", "grep", "-HsE", "^(ssh-|ecdsa-|1$)", *_FILES, _FIPS)


def trust_host(context: CheckContext, source: str, target: str, uri: str) -> Iterator[Fix]:
    kinds = _usable_kinds(context, source, target)
    host, (kind, key) = host_of(uri), _choose_key(context, target, _HOST_KEY, kinds)
    if key is None:
        yield Fix((f"ssh-keyscan -t {kind} {shlex.quote(host)} >> /root/.ssh/known_hosts",))
        yield Fix((f"ssh-keygen -lf {_HOST_KEY.format(kind)}.pub",), node=target)
        yield Fix((f"ssh-keygen -lF {shlex.quote(host)}    # must print the same fingerprint",))
        return
    yield Fix(("mkdir -p -m 700 /root/.ssh", _append(f"{host} {key}", "/root/.ssh/known_hosts")))
    kind, identity = _choose_key(context, source, _IDENTITY, kinds)
    if identity is None:
        yield _create_identity(kind)


def authorize(
    context: CheckContext, source: str, target: str, uri: str, settings: Settings
) -> Iterator[Fix]:
    """`settings`: those of the target's sshd, as far as they are known."""
    kinds = _usable_kinds(context, source, target)
    # The keyword was renamed in OpenSSH 8.5.
    algorithms = settings.get("pubkeyacceptedalgorithms") or settings.get("pubkeyacceptedkeytypes")
    accepted = [kind for kind in kinds if kind in "".join(algorithms or ())]
    user, (kind, key) = user_of(uri), _choose_key(context, source, _IDENTITY, accepted or kinds)
    if key is None:
        yield _create_identity(kind)
    elif key.split()[1] in settings.get("authorized", ()):
        remark = f"# the key of {source} is in authorized_keys; sshd logs why it is refused"
        yield Fix((remark, "journalctl -u ssh -u sshd -n 20"), node=target)
        return
    if user != "root" or not context.output(source, PUBLIC_KEYS.name).lines:
        file = f"{_IDENTITY.format(kind)}.pub"
        yield Fix((shlex.join(("ssh-copy-id", "-i", file, f"{user}@{host_of(uri)}")),))
    elif key is not None:
        entry = _append(f"{key} root@{source}", "/root/.ssh/authorized_keys")
        yield Fix(("mkdir -p -m 700 /root/.ssh", entry), node=target)


def _usable_kinds(context: CheckContext, *nodes: str) -> Sequence[str]:
    """FIPS mode rejects Ed25519."""
    has_fips = any(f"{_FIPS}:1" in context.output(node, PUBLIC_KEYS.name).lines for node in nodes)
    return _KINDS[1:] if has_fips else _KINDS


def _create_identity(kind: str) -> Fix:
    path = _IDENTITY.format(kind)
    create = f"[ -e {path} ] || ssh-keygen -t {kind} -N '' -f {path}"
    return Fix((create, "# then run the doctor again: it says where the key is missing"))


def _choose_key(
    context: CheckContext, node: str, path: str, kinds: Sequence[str]
) -> tuple[str, str | None]:
    """Return the best kind that the node has, with its public key; or the best kind to create."""
    listed = context.output(node, PUBLIC_KEYS.name).stdout
    for kind in kinds:
        pattern = rf"^{re.escape(path.format(kind))}\.pub:([a-z0-9-]+ [A-Za-z0-9+/=]+)"
        if match := re.search(pattern, listed, re.MULTILINE):
            return kind, match[1]
    return kinds[0], None


def _append(line: str, file: str) -> str:
    return f"echo {shlex.quote(line)} >> {file}"
