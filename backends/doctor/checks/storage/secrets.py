"""Storage: a target needs the secrets that a domain names, for Ceph, iSCSI, LUKS or its TPM.

A migration does not carry them. Their values never leave the node, and are in no command line.
Nodes are compared by 16 bits of a salted digest, which many passphrases share. The salt is the
cluster's name: with a new one each time, the bits of several examinations would add up.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import domains, unanswered
from backends.model.findings import (
    Code,
    Doubt,
    Finding,
    Fix,
    MigrationPath,
    Probe,
    ProbeResult,
    State,
    Topic,
)
from backends.model.impact import CANNOT_RUN, RUN_UNKNOWN
from backends.model.replace import replace

_VIRSH = "virsh -q -c qemu:///system"
SECRETS = "storage secrets"
_STORED = '"/etc/libvirt/secrets/$uuid.base64"'
"""Where the value of a private secret is, which virsh withholds. From 12.1 on, libvirt may encrypt
values instead, and a private one can then not be read at all."""
_DIGESTS = rf"""
list=$({_VIRSH} secret-list) || exit
printf '%s\n' "$list"
words=$(printf '%s\n' "$list" |
  sed -n 's/^ *\([0-9a-f-]\{{36\}}\) .*/echo @\1:; secret-get-value \1;/p')
[ -n "$words" ] || exit 0
{_VIRSH} "$words echo @" | tr -d '\n' | tr @ '\n' | while IFS=: read -r uuid key; do
  [ -n "$key" ] || read -r key 2>/dev/null <{_STORED}
  [ -z "$key" ] || printf 'digest %s %.4s\n' "$uuid" "$(printf '%s %s' "$1" "$key" | sha256sum)"
done"""
READ_KEY = rf"""  uuid=$({_VIRSH} secret-list | while read -r id _ usage; do
    if [ "$secret" = "$id" ] || [ "$secret" = "$usage" ]; then echo "$id"; fi
  done)
  key=$({_VIRSH} secret-get-value "$uuid" 2>/dev/null || cat {_STORED})"""
"""Shell code that sets `key` to the value of `$secret`, in base64."""
_DIGEST = re.compile(r"^digest (\S+) ([0-9a-f]{4})$", re.MULTILINE)
_LISTED = re.compile(r"^ *([0-9a-f-]{36}) +\S+ *(.*?) *$", re.MULTILINE)


def further_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    if _users(context):
        yield Probe(SECRETS, f"set -- {shlex.quote(context.cluster.name or SECRETS)}{_DIGESTS}")


def judge(context: CheckContext) -> Iterator[Finding]:
    for secret, vms in _users(context).items():
        for node in filter(context.answered, context.nodes):
            finding = _compare(context, node, secret) or _of_node(context, node, secret)
            yield replace(finding, concerns=tuple(vms), code=Code.SECRETS)


@cached_per_context
def _users(context: CheckContext) -> dict[str, dict[str, None]]:
    """The VMs that need each secret. A domain names it by its UUID or by its usage."""
    users: dict[str, dict[str, None]] = {}
    for vm, domain in domains(context).items():
        for secret in domain.secrets:
            users.setdefault(secret, {})[vm] = None
    return users


def _uuid(output: ProbeResult, secret: str) -> str | None:
    return next((row[0] for row in _LISTED.findall(output.stdout) if secret in row), None)


def _fault(output: ProbeResult, secret: str) -> str | None:
    uuid = _uuid(output, secret)
    if uuid is None:
        return f"libvirt has no secret {secret}"
    # The daemon's errors are in the node's language. That for a private secret names no UUID.
    if uuid in output.stderr and uuid not in _parse_digests(output):
        return f"the secret {secret} has no value"
    return None


def _parse_digests(output: ProbeResult) -> dict[str, str]:
    """Return the digest of each secret, by its UUID and by its usage."""
    digests = dict(_DIGEST.findall(output.stdout))
    rows = (row for row in _LISTED.findall(output.stdout) if row[0] in digests)
    return {name: digests[row[0]] for row in rows for name in row}


def _differs(context: CheckContext, secret: str, *nodes: str) -> bool:
    known = (context.parse_once(_parse_digests, context.output(node, SECRETS)) for node in nodes)
    return len({each[secret] for each in known if secret in each}) > 1


def _compare(context: CheckContext, node: str, secret: str) -> Finding | None:
    """Compare with a node on which a guest uses the secret. Both values may be valid, as LUKS has
    several key slots, and overwriting one could lose the only good copy."""
    users = (vm for vm in _users(context)[secret] if node in context.hosts(vm))
    vm = context.cluster.vm(next(users, ""))
    if vm is None or vm.node is None or not _differs(context, secret, node, vm.node):
        return None
    return Finding(
        Topic.STORAGE,
        "secrets",
        State.UNKNOWN,
        f"the secret {secret} has a different value than on {vm.node}",
        "unless both are valid, a guest that needs it cannot start on one of these nodes",
        node,
        impact=RUN_UNKNOWN,
        doubt=Doubt.CANNOT_JUDGE,
    )


def is_missing(context: CheckContext, node: str, secret: str) -> bool:
    output = context.output(node, SECRETS)
    return output.ok and _fault(output, secret) is not None


def advise_value(context: CheckContext, secret: str, node: str, source: str) -> tuple[Fix, ...]:
    """Return the fix that gives a node the value of `source`, if it has a different one."""
    if not _differs(context, secret, node, source):
        return ()
    own = _uuid(context.output(node, SECRETS), secret)
    return (Fix(_copy_value(context, secret, source, own)),)


def _copy_value(
    context: CheckContext, secret: str, source: str, own: str | None
) -> tuple[str, ...]:
    """Return the lines that set the secret `own`. They read the value as the probe did."""
    output = context.output(source, SECRETS)
    theirs = _uuid(output, secret)
    write = f"{_VIRSH} secret-set-value {own} --file"
    if secret not in _parse_digests(output):
        hint = f"# libvirt on {source} does not reveal the value, so put it into FILE, in base64"
        return hint, f"{write} FILE"
    read = f"{_VIRSH} secret-get-value {theirs}"
    if output.stderr:  # virsh has withheld a value, and does not say which.
        read = shlex.quote(f"{read} 2>/dev/null || cat /etc/libvirt/secrets/{theirs}.base64")
    return (f"ssh -n {shlex.quote(source)} {read} | {write} /dev/stdin",)


def _of_node(context: CheckContext, node: str, secret: str) -> Finding:
    output = context.output(node, SECRETS)
    arrivals = (MigrationPath(target=node),)
    if not output.ok:
        doubt = unanswered(
            Topic.STORAGE, "secrets", node, "the secrets of libvirt", output, RUN_UNKNOWN
        )
        return replace(doubt, paths=arrivals)
    fault = _fault(output, secret)
    if fault is None:
        return Finding(Topic.STORAGE, "secrets", State.OK, f"libvirt has {secret}", node=node)
    return Finding(
        Topic.STORAGE,
        "secrets",
        State.WRONG,
        fault,
        "a guest that needs it can neither migrate to this node nor start there",
        node,
        fixes=_copy(context, secret),
        impact=CANNOT_RUN,
        paths=arrivals,
    )


def _copy(context: CheckContext, secret: str) -> tuple[Fix, ...]:
    """From a node that has it. The value is in no command line."""
    for node in context.nodes:
        output = context.output(node, SECRETS)
        if _fault(output, secret) is None:
            uuid, ssh = _uuid(output, secret), f"ssh -n {shlex.quote(node)}"
            lines = (
                f"{ssh} {_VIRSH} secret-dumpxml {uuid} | {_VIRSH} secret-define /dev/stdin",
                *_copy_value(context, secret, node, uuid),
            )
            return (Fix(lines),)
    return ()
