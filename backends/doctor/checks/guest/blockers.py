"""Whether a part of a running guest blocks its migration with the libvirt of its node."""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.check import Check, Recheck
from backends.doctor.checks.resource.fixes import edit_definition
from backends.doctor.context import CheckContext
from backends.doctor.probes import Release, domain, domains, libvirt_release
from backends.domain.model import MigrationBlocker
from backends.model.findings import Doubt, Finding, State, Topic
from backends.model.impact import MIGRATION_FAILS, MIGRATION_UNKNOWN
from backends.model.replace import replace

_TOPICS = {"cpu": Topic.CPU, "transient disk": Topic.STORAGE, "disk format": Topic.STORAGE}


def judge(context: CheckContext) -> Iterator[Finding]:
    for vm, resource in context.vms:
        if vm.node is not None and (guest := domain(context, vm.id)) is not None:
            for each in guest.blockers:
                finding = _finding(each, libvirt_release(context, vm.node))
                yield replace(finding, vm=vm.id, fixes=(edit_definition(resource, each.fix),))
    yield from _judge_emulated_tpms(context)


def _judge_emulated_tpms(context: CheckContext) -> Iterator[Finding]:
    """Source: swtpm's issue 525. Both ends of a migration count."""
    for node in context.nodes:
        if (release := libvirt_release(context, node)) not in ((6, 10), (7, 0)) or release is None:
            continue
        for vm, guest in domains(context).items():
            if guest.tpm is not None:
                seen = f"it has an emulated TPM, and libvirt is {release[0]}.{release[1]}"
                why = "libvirt 6.10 and 7.0 fail to migrate such a guest: update to 7.1 or newer"
                yield Finding(
                    Topic.DEVICES,
                    "tpm",
                    State.WRONG,
                    seen,
                    why,
                    node,
                    vm,
                    impact=MIGRATION_FAILS,
                )


def _finding(kept: MigrationBlocker, libvirt: Release | None) -> Finding:
    old = (
        kept.until_libvirt is not None and libvirt is not None and libvirt[0] <= kept.until_libvirt
    )
    wrong = kept.sure or old
    return Finding(
        _TOPICS.get(kept.check, Topic.DEVICES),
        kept.check,
        State.WRONG if wrong else State.UNKNOWN,
        kept.seen,
        kept.why,
        impact=MIGRATION_FAILS if wrong else MIGRATION_UNKNOWN,
        doubt=Doubt.CANNOT_JUDGE,
        trait=kept.trait,
    )


CHECK = Check(
    Topic.DEVICES,
    "devices",
    judge,
    before_move=Recheck(("disk format", "transient disk"), judge),
    unanswered=MIGRATION_UNKNOWN,
)
