"""Whether a guest is paused until somebody acts."""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.pauses import UNNOTICED, advise_on_pause, stays_paused
from backends.analysis.states import state_text
from backends.doctor.check import Check
from backends.doctor.context import CheckContext
from backends.model.findings import Finding, State, Topic
from backends.model.impact import Impact, Now

CHECK_NAME = "paused"


def judge(context: CheckContext) -> Iterator[Finding]:
    for vm in filter(stays_paused, (context.sampled or context.cluster).vms):
        yield Finding(
            Topic.NODE,
            CHECK_NAME,
            State.WARNING,
            f"its guest {state_text(vm)}",
            f"{UNNOTICED}; {advise_on_pause(vm)}",
            vm.node,
            vm.id,
            impact=Impact(now=Now.IMPAIRED),
            in_state=True,
        )


CHECK = Check(Topic.NODE, CHECK_NAME, judge, in_plan=(CHECK_NAME,), on_every_node=(CHECK_NAME,))
