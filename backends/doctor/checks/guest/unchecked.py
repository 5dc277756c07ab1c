"""Which elements of a guest's XML no other check judges. They never count as fine."""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.check import Check, Recheck
from backends.doctor.context import CheckContext
from backends.doctor.probes import domains
from backends.model.findings import Doubt, Finding, State, Topic
from backends.model.impact import RUN_UNKNOWN
from backends.model.text import all_of

_CHECK = "domain XML"


def judge(context: CheckContext) -> Iterator[Finding]:
    for vm, guest in domains(context).items():
        if guest.unchecked and context.targets(vm):
            yield Finding(
                Topic.DEVICES,
                _CHECK,
                State.UNKNOWN,
                f"vmferry has no check for its {all_of(guest.unchecked)}",
                "the guest may need something that another node lacks, or may not migrate",
                vm=vm,
                impact=RUN_UNKNOWN,
                doubt=Doubt.CANNOT_ASK,
            )


CHECK = Check(Topic.DEVICES, _CHECK, judge, before_move=Recheck((_CHECK,), judge))
