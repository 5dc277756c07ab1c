"""The commands that replace one certificate. Source: certtool(1), libvirt's "TLS setup" page."""

from __future__ import annotations

import ipaddress
import posixpath
import shlex
from collections.abc import Iterable, Iterator

from backends.doctor.checks.network.certificate_files import (
    CA,
    CLIENT,
    SERVER,
    CertificateFile,
    Store,
    names_in,
)
from backends.model.findings import Fix

DOC = "https://libvirt.org/kbase/tlscerts.html"


def install_authority(store: Store) -> Fix:
    path = store.files[CA].path
    return Fix((f"# put the valid certificate of each node's CA into {path} on all nodes: {DOC}",))


def reissue(store: Store, role: str, node: str, names: Iterable[str]) -> Fix:
    """Issue a certificate that keeps the key, subject and names of the old one, and adds `names`.

    certtool empties its output file even if it fails, so that is not the certificate in use.
    """
    file, info, new = store.files[role], f"{role}.info", f"{role}.new"
    sign = (
        *("certtool", "--generate-certificate", "--template", info, "--load-privkey", file.key),
        *("--load-ca-certificate", store.files[CA].path, "--load-ca-privkey", "cakey.pem"),
        *("--outfile", new),
    )
    directories = dict.fromkeys(map(posixpath.dirname, file.missing))
    return Fix(
        (
            "# cakey.pem is the private key of your CA",
            *(shlex.join(("mkdir", "-p", each)) for each in directories),
            *(_create_key(store, role) if file.lacks_key else ()),
            f"printf '%s\\n' {shlex.join(_template(store, file, node, names))} >{info}",
            f"{shlex.join(sign)} && cat {new} >{shlex.quote(file.path)}",
        )
    )


def _create_key(store: Store, role: str) -> Iterator[str]:
    """Create a key with the permissions of the other one: QEMU seldom runs as root."""
    key, other = (
        shlex.quote(store.files[role].key),
        store.files[SERVER if role == CLIENT else CLIENT],
    )
    yield f"test -s {key} || certtool --generate-privkey --outfile {key}"
    if other.lacks_key:
        yield "# if this key is for QEMU, let the user that runs QEMU read it"
    else:
        for tool in ("chown", "chmod"):
            yield f"{tool} --reference={shlex.quote(other.key)} {key}"


def _template(
    store: Store, file: CertificateFile, node: str, names: Iterable[str]
) -> Iterator[str]:
    old = next(iter(file.certificates), None)
    for part in old.subject if old else ():  # `dn` would mangle a value with a comma
        yield _setting("dn_oid", f"{part.oid.dotted_string} {part.value!s}")
    if old is None:
        yield _setting("cn", node)
    # One file may serve both roles, through a link.
    roles = [r for r in (SERVER, CLIENT) if r == file.role or old in store.files[r].certificates]
    if SERVER in roles:
        for name in dict.fromkeys((*(names_in(old) if old else ()), *names)):
            yield _setting("ip_address" if _is_address(name) else "dns_name", name)
    yield from (f"tls_www_{role}" for role in roles)
    yield from ("signing_key", "encryption_key", "expiration_days = 365")


def _setting(name: str, value: str) -> str:
    escaped = "".join(filter(str.isprintable, value)).replace("\\", "\\\\").replace('"', '\\"')
    return f'{name} = "{escaped}"'


def _is_address(name: str) -> bool:
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return False
    return True
