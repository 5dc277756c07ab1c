"""Reads the certificates of libvirt and of QEMU on a node.

Paths: libvirt's "TLS setup" page; libvirtd.conf `ca_file`, `cert_file`, `key_file`; qemu.conf
`migrate_tls_x509_cert_dir`, `default_tls_x509_cert_dir`. Private keys are not read, only checked
for existence.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from cryptography import x509
from msgspec import Struct

from backends.doctor.checks.network.listener import CERTIFICATES
from backends.model.findings import Probe, ProbeResult
from backends.model.replace import replace

_FUNCTIONS = r"""
set_to() {
  sed -n "s/^[[:space:]]*$1[[:space:]]*=[[:space:]]*\"\(.*\)\".*/\1/p" $files 2>/dev/null |
    tail -n 1
}
show() {
  printf '#%s %s\n' "$1" "$2"
  [ "$1" = key ] && { [ -s "$2" ] && echo there; return; }
  sed -n '/-BEGIN CERTIFICATE-/,/-END CERTIFICATE-/p' "$2" 2>/dev/null
}
"""
PROBE = Probe(
    CERTIFICATES,
    _FUNCTIONS
    + r"""
files='/etc/libvirt/libvirtd.conf /etc/libvirt/virtproxyd.conf'
ca=$(set_to ca_file); cert=$(set_to cert_file); key=$(set_to key_file)
show ca "${ca:-/etc/pki/CA/cacert.pem}"
show server "${cert:-/etc/pki/libvirt/servercert.pem}"
show key "${key:-/etc/pki/libvirt/private/serverkey.pem}"
show client /etc/pki/libvirt/clientcert.pem
show key /etc/pki/libvirt/private/clientkey.pem
true
""",
)
OF_QEMU = Probe(
    "certificates of QEMU",
    _FUNCTIONS
    + r"""
files=/etc/libvirt/qemu.conf
dir=$(set_to migrate_tls_x509_cert_dir)
[ -z "$dir" ] && [ -d /etc/pki/libvirt-migrate ] && dir=/etc/pki/libvirt-migrate
[ -z "$dir" ] && dir=$(set_to default_tls_x509_cert_dir)
dir=${dir:-/etc/pki/qemu}
show ca "$dir/ca-cert.pem"
show server "$dir/server-cert.pem"
show key "$dir/server-key.pem"
show client "$dir/client-cert.pem"
show key "$dir/client-key.pem"
for use in default migrate; do
  sed -n "s/^[[:space:]]*${use}_tls_x509_verify[[:space:]]*=[[:space:]]*/#verify /p" $files
done 2>/dev/null
true
""",
)
CA, SERVER, CLIENT = "ca", "server", "client"


class CertificateFile(Struct, frozen=True):
    """A file with certificates, and its private key. The file of a CA has no key."""

    role: str
    path: str
    exists: bool
    certificates: tuple[x509.Certificate, ...]
    """Empty if the file is missing or damaged. Of a server's or client's chain, only the first."""
    key: str = ""
    lacks_key: bool = False

    @property
    def missing(self) -> tuple[str, ...]:
        return (self.path,) * (not self.exists) + (self.key,) * self.lacks_key


class Store(Struct, frozen=True):
    """The files of libvirt or of QEMU on one node, by role."""

    files: Mapping[str, CertificateFile]
    verifies: bool | None = None
    """Whether qemu.conf demands a certificate of clients; `None` if it does not say."""

    @property
    def is_complete(self) -> bool:
        return self.files.keys() == {CA, SERVER, CLIENT}


def store_of(output: ProbeResult) -> Store:
    """Parse the output of `PROBE` or `OF_QEMU`."""
    files: list[CertificateFile] = []
    verifies = None
    for section in re.split(r"^#", output.stdout, flags=re.MULTILINE)[1:]:
        head, _, body = section.strip().partition("\n")
        kind, _, value = head.partition(" ")
        if kind == "verify":
            verifies = not value.startswith("0")
        elif kind == "key" and files:
            files[-1] = replace(files[-1], key=value, lacks_key=not body)
        else:
            found = _parse_pem(body)
            files.append(
                CertificateFile(kind, value, bool(body), found if kind == CA else found[:1])
            )
    return Store({each.role: each for each in files}, verifies)


def _parse_pem(text: str) -> tuple[x509.Certificate, ...]:
    try:
        return tuple(x509.load_pem_x509_certificates(text.encode()))
    except ValueError:
        return ()


def names_in(certificate: x509.Certificate) -> tuple[str, ...]:
    """The names that a certificate is for. The common name counts only if there are no others."""
    try:
        found = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        common = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
        return tuple(str(each.value) for each in common)
    addresses = (str(address) for address in found.get_values_for_type(x509.IPAddress))
    return (*found.get_values_for_type(x509.DNSName), *addresses)
