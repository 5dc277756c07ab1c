"""For migrations over TLS: whether certificates exist, are valid and have the right names.

libvirt has its own certificates for the connection between two libvirts. QEMU has others for the
RAM, which it uses with `--tls` in migrate_options. Paths: libvirt's "TLS setup" page; libvirtd.conf
`ca_file`, `cert_file`, `key_file`; qemu.conf `migrate_tls_x509_cert_dir`,
`default_tls_x509_cert_dir`. Private keys are not read, only checked for existence.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from msgspec import Struct

from backends.doctor.check import Check
from backends.doctor.checks.network.listener import CERTIFICATES, daemon_of, used_transports
from backends.doctor.checks.resource.fixes import set_for_migrations
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import unanswered
from backends.doctor.uris import SSH, TLS, host_of, remote_uri, routes, transport_of
from backends.model.findings import Code, Finding, Fix, Probe, ProbeResult, State, Topic
from backends.model.impact import MIGRATION_FAILS, MIGRATION_RISKY, MIGRATION_UNKNOWN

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
if [ -e "$dir/client-cert.pem" ]; then
  show client "$dir/client-cert.pem"
  show key "$dir/client-key.pem"
fi
true
""",
)
"""QEMU needs client certificates only if qemu.conf requires their verification."""
SOON = timedelta(days=30)
_CHECK = "certificates"
_WHY = "a migration over TLS that needs this certificate fails at once"
_DOC = "https://libvirt.org/kbase/tlscerts.html"


class Store(Struct, frozen=True):
    """The certificates on one node, and the files that are missing or damaged."""

    ca: tuple[x509.Certificate, ...] = ()
    server: x509.Certificate | None = None
    client: x509.Certificate | None = None
    paths: tuple[tuple[str, str], ...] = ()
    missing: tuple[str, ...] = ()
    damaged: tuple[str, ...] = ()

    def path(self, kind: str) -> str:
        return dict(self.paths).get(kind, kind)


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from _used(context)


@cached_per_context
def _used(context: CheckContext) -> dict[Probe, tuple[str, ...]]:
    """The certificates that migrations use, by probe, with the VMs concerned."""
    over_tls = used_transports(context).get(TLS, ())
    encrypted = tuple(
        vm.id
        for vm, resource in context.vms
        if "--tls" in resource.parameters.get("migrate_options", "").split()
    )
    return {probe: vms for probe, vms in ((PROBE, over_tls), (OF_QEMU, encrypted)) if vms}


def judge(context: CheckContext) -> Iterator[Finding]:
    used = _used(context)
    if not used:
        yield Finding(Topic.LIBVIRT, _CHECK, State.NOT_USED, "no VM migrates over TLS")
    for probe, vms in used.items():
        yield from _judge(context, probe, vms)


def _judge(context: CheckContext, probe: Probe, vms: tuple[str, ...]) -> Iterator[Finding]:
    outputs = {
        node: context.output(node, probe.name) for node in context.nodes if context.answered(node)
    }
    stores = {node: store_of(output) for node, output in outputs.items() if output.ok}
    unprepared = bool(stores) and not any(
        any(_each(store)) or store.damaged for store in stores.values()
    )
    if probe is PROBE and unprepared and len(stores) == len(outputs):
        yield _without_tls(context, vms)
        return
    for node, output in outputs.items():
        if node not in stores:
            yield unanswered(
                Topic.LIBVIRT, _CHECK, node, "its certificates", output, MIGRATION_UNKNOWN
            )
            continue
        now = datetime.fromtimestamp(context.facts[node].answered_at, UTC)
        names = _names_used(context, node) if probe is PROBE else []
        found = list(_judge_node(node, stores, now, names))
        yield from (
            Finding(
                Topic.LIBVIRT,
                _CHECK,
                state,
                seen,
                _WHY,
                node,
                fixes=_fixes(daemon_of(context, node).name) if probe is PROBE else _QEMU_FIXES,
                concerns=vms,
                # The check of the transport tries libvirt's own, in each direction.
                impact=MIGRATION_FAILS
                if state is State.WRONG and probe is not PROBE
                else MIGRATION_RISKY,
            )
            for state, seen in found
        )
        if not found:
            seen = f"valid until {_end(stores[node]):%Y-%m-%d}"
            yield Finding(Topic.LIBVIRT, _CHECK, State.OK, seen, node=node, concerns=vms)


def _without_tls(context: CheckContext, vms: tuple[str, ...]) -> Finding:
    """As on a stock install: TLS is only the default, and SSH needs no authority."""
    resources = context.configuration.resources
    changes = (
        fix
        for vm in vms
        if not resources[vm].parameters.get("remoteuri")
        for fix in set_for_migrations(
            resources[vm], "migration_transport", SSH, is_stopped=context.is_stopped(vm)
        )
    )
    return Finding(
        Topic.LIBVIRT,
        _CHECK,
        State.WRONG,
        "the certificates for TLS are missing on every node",
        f"a migration over TLS fails at once: use SSH, or issue certificates ({_DOC})",
        fixes=tuple(changes),
        concerns=vms,
        impact=MIGRATION_FAILS,
        code=Code.NO_TLS,
    )


def store_of(output: ProbeResult) -> Store:
    """Parse the output of `PROBE` or `OF_QEMU`."""
    certificates: dict[str, tuple[x509.Certificate, ...]] = {}
    paths: list[tuple[str, str]] = []
    missing: list[str] = []
    damaged: list[str] = []
    for section in re.split(r"^#", output.stdout, flags=re.MULTILINE)[1:]:
        head, _, body = section.partition("\n")
        kind, _, path = head.partition(" ")
        if not body.strip():
            missing.append(path)
        elif kind != "key":
            paths.append((kind, path))
            try:
                certificates[kind] = tuple(x509.load_pem_x509_certificates(body.encode()))
            except ValueError:
                damaged.append(path)
    server, client = certificates.get("server", ()), certificates.get("client", ())
    return Store(
        certificates.get("ca", ()),
        server[0] if server else None,
        client[0] if client else None,
        tuple(paths),
        tuple(missing),
        tuple(damaged),
    )


def _judge_node(
    node: str, stores: dict[str, Store], now: datetime, names_used: list[str]
) -> Iterator[tuple[State, str]]:
    store = stores[node]
    for path in store.missing:
        yield State.WRONG, f"{path} is missing"
    for path in store.damaged:
        yield State.WRONG, f"{path} cannot be read as a certificate"
    for kind, certificate in _each(store):
        start, end = certificate.not_valid_before_utc, certificate.not_valid_after_utc
        if now > end:
            yield State.WRONG, f"{store.path(kind)} expired on {end:%Y-%m-%d}"
        elif now < start:
            yield State.WRONG, f"{store.path(kind)} is valid only from {start:%Y-%m-%d}"
        elif end - now < SOON:
            yield State.WARNING, f"{store.path(kind)} expires on {end:%Y-%m-%d}"
    for kind, own in (("server", store.server), ("client", store.client)):
        for other, theirs in stores.items():
            if own is not None and theirs.ca and not _issued_by(own, theirs.ca):
                whose = "its own CA" if other == node else f"the CA that {other} trusts"
                yield State.WRONG, f"{store.path(kind)} is not issued by {whose}"
    if store.server is not None:
        names = names_in(store.server)
        for name in names_used:
            if not any(_matches(name, pattern) for pattern in names):
                yield State.WRONG, f"{store.path('server')} is for {', '.join(names)}, not {name}"


def _each(store: Store) -> Iterator[tuple[str, x509.Certificate]]:
    for certificate in store.ca:
        yield "ca", certificate
    for kind, own in (("server", store.server), ("client", store.client)):
        if own is not None:
            yield kind, own


def _end(store: Store) -> datetime:
    return min(certificate.not_valid_after_utc for _, certificate in _each(store))


def _issued_by(certificate: x509.Certificate, authorities: tuple[x509.Certificate, ...]) -> bool:
    for authority in authorities:
        try:
            certificate.verify_directly_issued_by(authority)
        except (ValueError, TypeError, InvalidSignature):
            continue
        return True
    return False


def names_in(certificate: x509.Certificate) -> tuple[str, ...]:
    """The names that a certificate is for. The common name counts only if there are no others."""
    try:
        found = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        common = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
        return tuple(str(each.value) for each in common)
    addresses = (str(address) for address in found.get_values_for_type(x509.IPAddress))
    return (*found.get_values_for_type(x509.DNSName), *addresses)


def _matches(name: str, pattern: str) -> bool:
    if pattern.startswith("*."):
        return name.partition(".")[2].lower() == pattern[2:].lower()
    return name.lower() == pattern.lower()


def _names_used(context: CheckContext, node: str) -> list[str]:
    uris = {remote_uri(route, node) for route, _ in routes(context)}
    return sorted({host_of(uri) for uri in uris if transport_of(uri) == TLS} - {""})


_QEMU_FIXES = (
    Fix(("# issue new ones from the same CA; QEMU reads them at each migration", f"# see {_DOC}")),
)


def _fixes(daemon: str) -> tuple[Fix, ...]:
    return (
        Fix(
            (
                "certtool --generate-certificate --template server.info "
                "--load-privkey /etc/pki/libvirt/private/serverkey.pem "
                "--load-ca-certificate /etc/pki/CA/cacert.pem --load-ca-privkey cakey.pem "
                "--outfile /etc/pki/libvirt/servercert.pem",
                f"virt-admin -c {daemon}:///system server-update-tls {daemon}"
                "    # or restart the daemon",
                f"# see {_DOC}",
            )
        ),
    )


CHECK = Check(
    Topic.LIBVIRT, _CHECK, judge, probes, code=Code.CERTIFICATES, unanswered=MIGRATION_UNKNOWN
)
