"""Storage: a target needs the secrets that a domain names, for Ceph, iSCSI, LUKS or its TPM.

A migration does not carry them. Their values never leave the node: the probe discards them.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import domains, unanswered
from backends.model.findings import (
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
SECRETS = Probe(
    "storage secrets",
    rf"""list=$({_VIRSH} secret-list) || exit
printf '%s\n' "$list"
words=$(printf '%s\n' "$list" | sed -n 's/^ *\([0-9a-f-]\{{36\}}\) .*/secret-get-value \1;/p')
[ -z "$words" ] || {_VIRSH} "$words" >/dev/null || true""",
)
_LISTED = re.compile(r"^ *([0-9a-f-]{36}) +\S+ *(.*?) *$", re.MULTILINE)


def further_probes(context: CheckContext, _node: str) -> Iterator[Probe]:
    if _users(context):
        yield SECRETS


def judge(context: CheckContext) -> Iterator[Finding]:
    for secret, vms in _users(context).items():
        for node in filter(context.answered, context.nodes):
            yield replace(_of_node(context, node, secret), concerns=tuple(vms))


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
    if f"'{uuid}' does not have a value" in output.stderr:
        return f"the secret {secret} has no value"
    return None


def _of_node(context: CheckContext, node: str, secret: str) -> Finding:
    output = context.output(node, SECRETS.name)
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
        output = context.output(node, SECRETS.name)
        if _fault(output, secret) is None:
            uuid, ssh = _uuid(output, secret), f"ssh -n {shlex.quote(node)}"
            lines = (
                f"{ssh} {_VIRSH} secret-dumpxml {uuid} | {_VIRSH} secret-define /dev/stdin",
                f"{ssh} cat /etc/libvirt/secrets/{uuid}.base64"
                f" | {_VIRSH} secret-set-value {uuid} --file /dev/stdin",
            )
            return (Fix(lines),)
    return ()
