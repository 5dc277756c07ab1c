"""After a refused step, vmferry advises one of its own checked commands, and never the step."""

import re

import pytest

from backends.model.change import ChangeKind
from backends.model.commands import constraint_commands, resource_commands
from backends.model.errors import NotPermitted, WorkflowFailed
from backends.model.findings import ProbeResult
from backends.model.plan import Action, ActionKind
from backends.operations.checks.definitions import NO_FILE, file_probe
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.change.commands import plan_change
from support.operations.acts import make_change, rescue
from support.operations.scene import HookedWriter, boots, left_behind, place, typed
from support.workflow_helpers import carry_out

RAW_COMMAND = re.compile(r"crm_\w+|cibadmin|pcs |crm |virsh")
PROBING = "--refresh"
RELEASE = str(resource_commands.release("web1", None))


async def change(backend, journal, kind, node=None):
    await backend.refresh()
    await carry_out(make_change, backend, plan_change(backend.cluster, kind, "web1", node), journal)


async def failure_of_change(backend, journal, kind, node=None):
    with pytest.raises(WorkflowFailed) as raised:
        await change(backend, journal, kind, node)
    assert not RAW_COMMAND.search(str(raised.value))
    return raised.value


def permit_only_the_first_command(backend):
    sent = []

    async def refuse(command):
        sent.append(command)
        if len(sent) > 1:
            raise NotPermitted("the ACLs do not allow this")

    backend.writer = HookedWriter(backend.writer, refuse)


@pytest.mark.parametrize(
    ("kind", "node", "advice"),
    [
        (ChangeKind.RESTART, None, "`vmferry start web1`"),
        (ChangeKind.POWER_OFF, None, "`vmferry stop web1 --power-off`"),
        (ChangeKind.REFRESH, None, "`vmferry abort web1`"),
        (ChangeKind.PREFER, "charlie", "try again"),
    ],
)
async def test_half_done_change_advises_a_checked_command(backend, journal, kind, node, advice):
    typed(backend, *constraint_commands.ban("web1", "charlie").argv)
    permit_only_the_first_command(backend)
    assert advice in (await failure_of_change(backend, journal, kind, node)).fix


async def test_advised_start_finishes_a_restart(backend, journal):
    start = str(resource_commands.delete_meta("web1", "target-role"))
    stop = Action(ActionKind.STOP, "web2", "bravo")
    backend.before_sending("Stopped", lambda: backend.predict_also(start, stop))
    error = await failure_of_change(backend, journal, ChangeKind.RESTART)
    assert error.fix == "fix the cause, then run `vmferry start web1`"
    backend.predict_also(start)
    await change(backend, journal, ChangeKind.START)
    assert place(backend, "web1") is not None
    assert (left_behind(backend), backend.cluster.records) == ([], ())


@pytest.mark.parametrize("target", ["alpha", "bravo"])
async def test_hold_stays_until_the_probe_can_find_the_guest(backend, journal, target):
    """Without its config file, the agent on alpha reports the guest as stopped. A start there
    would fail, and the next one would be on another node."""
    before, file = boots(backend), ("alpha", file_probe("").name)
    backend.answers[file] = ProbeResult(NO_FILE)
    start = Action(ActionKind.START, "web1", target=target)
    backend.before_sending(PROBING, lambda: backend.predict_also(RELEASE, start))
    error = await failure_of_change(backend, journal, ChangeKind.REFRESH)
    assert "its guest may still be running on alpha, which lacks" in error.what
    assert error.fix == "fix the cause, then run `vmferry abort web1`"

    await backend.refresh()
    with pytest.raises(WorkflowFailed, match="stays in maintenance mode"):
        await carry_out(rescue, backend, "web1", RescueMode.ABORT, journal)
    assert backend.world.guest("web1").maintenance

    del backend.answers[file]
    backend.predict_also(RELEASE)
    await backend.refresh()
    await carry_out(rescue, backend, "web1", RescueMode.ABORT, journal)
    assert (left_behind(backend), backend.cluster.records, boots(backend)) == ([], (), before)
