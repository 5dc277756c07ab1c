"""`vmferry unstandby`: shows first which VMs return by themselves, then which others could."""

from __future__ import annotations

from typing import Literal

import msgspec
import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.model.commands import node_commands
from support.cli.fixtures import Vmferry
from support.cli.scene import calm, end_of, on
from support.cli.schema import (
    ActionSchema,
    ProgressLine,
    ProposalSchema,
    Strict,
    VMStateSchema,
)
from support.workflow_helpers import written

ENDED = str(node_commands.delete_standby("charlie"))


class Place(Strict):
    vm: str
    state: VMStateSchema
    node: str | None


class UnstandbyPlan(ProposalSchema, tag="plan", tag_field="event"):
    schema: Literal[1]
    node: str
    actions: list[ActionSchema]
    reboots: list[str]
    were_here: list[str]


class _End(Strict):
    schema: Literal[1]
    node: str
    state: str | None
    vms: list[Place]


class UnstandbyEnd(_End, tag="done", tag_field="event"):
    pass


class UnstandbyFailed(_End, tag="failed", tag_field="event"):
    reason: str


UnstandbyLine = UnstandbyPlan | ProgressLine | UnstandbyEnd | UnstandbyFailed


def lines(out: str) -> list[UnstandbyLine]:
    return [msgspec.json.decode(line, type=UnstandbyLine) for line in out.splitlines()]


def evacuated(vmferry: Vmferry) -> SimulatedBackend:
    """Charlie, emptied by vmferry."""
    backend = calm()
    assert vmferry("evacuate", "charlie", "--yes", on=backend).code == 0
    return backend


def test_unstandby_takes_the_node_back_and_its_json_is_the_contract(vmferry: Vmferry) -> None:
    backend = calm()
    were_there = on(backend, "charlie")
    assert vmferry("evacuate", "charlie", "--yes", on=backend).code == 0
    before = len(written(backend))
    ended = vmferry("unstandby", "charlie", "--yes", "--json", on=backend)
    assert ended.code == 0, ended.err
    first, *_, last = lines(ended.out)
    assert isinstance(first, UnstandbyPlan) and isinstance(last, UnstandbyEnd)
    assert [command.command for command in first.commands] == written(backend)[before:]
    assert ENDED in written(backend)
    returning = {action.resource for action in first.actions}
    assert set(first.were_here) == were_there - returning
    assert (last.state, {place.vm for place in last.vms}) == ("online", were_there | returning)
    assert "`vmferry failback charlie` moves " in ended.err


def test_it_is_asked_first_with_the_command(vmferry: Vmferry) -> None:
    backend = evacuated(vmferry)
    ended = vmferry("unstandby", "charlie", on=backend)
    assert ended.code == 4 and f"$ {ENDED}" in ended.err
    assert ENDED not in written(backend)


def test_a_reboot_that_pacemaker_would_cause_takes_more_than_a_yes(vmferry: Vmferry) -> None:
    def preferring() -> SimulatedBackend:
        backend = calm()
        backend.world.execute(node_commands.standby("charlie", on=True).argv)
        backend.world.advance(600)
        backend.world.guest("legacy-erp").preferences["charlie"] = 500
        return backend

    backend = preferring()
    ended = vmferry("unstandby", "charlie", "--yes", "--json", on=backend)
    assert (ended.code, written(backend)) == (4, [])
    first, last = lines(ended.out)
    assert isinstance(first, UnstandbyPlan) and first.reboots == ["legacy-erp"]
    assert isinstance(last, UnstandbyFailed) and last.state == "standby"
    backend = preferring()
    ended = vmferry("unstandby", "charlie", "--yes", "--allow-reboot", on=backend)
    assert ended.code == 0, ended.err
    assert "legacy-erp" in on(backend, "charlie")


@pytest.mark.parametrize(
    ("args", "code"),
    [
        (["unstandby", "charlie", "--yes"], 0),  # nothing to do
        (["unstandby", "nosuch", "--yes"], 2),
        (["--read-only", "unstandby", "charlie", "--yes"], 4),
    ],
)
def test_where_there_is_nothing_to_end_nothing_is_sent(
    vmferry: Vmferry, args: list[str], code: int
) -> None:
    backend = calm()
    assert vmferry(*args, on=backend).code == code
    assert written(backend) == []
    node = end_of(backend).node("charlie")
    assert node is not None and node.state.value == "online"
