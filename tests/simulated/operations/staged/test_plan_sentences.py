"""Plans and advice name all that happens, in the order in which it happens."""

import pytest
from lxml import etree

from backends.analysis.health.leftovers import judge_leftovers
from backends.clusters.simulated import SimulatedBackend
from backends.model.change import Change, ChangeKind
from backends.model.cluster import Constraint, ConstraintKind
from backends.model.commands import constraint_commands, resource_commands
from backends.model.record import Life
from backends.operations.planning.proposal import Context
from backends.operations.workflows.change.kinds import warning_of
from backends.operations.workflows.move.clear import propose_clear, propose_clears
from backends.operations.workflows.power.shutdown.options import Depth, ShutdownOptions
from backends.operations.workflows.power.shutdown.proposal import propose_shutdown
from backends.operations.workflows.power.start.plan import StartOptions
from backends.operations.workflows.power.start.proposal import propose_start
from support.operations.scene import living
from support.operations.states import record, with_node, with_records
from support.workflow_helpers import confirm_and_run


def list_effects(proposal):
    return [each.text for each in proposal.briefing.effects]


@pytest.mark.parametrize("is_after_vm", [True, False])
async def test_an_address_after_its_vm_stops_and_starts_with_it(journal, monkeypatch, is_after_vm):
    async with living(SimulatedBackend(3, 16, 1, 1000, "calm")) as backend:
        read = backend.configuration

        async def reordered():
            root = etree.fromstring(await read())
            address = root.find(".//primitive[@id='mail-ip']")
            address.getparent().append(address)
            return etree.tostring(root)

        if is_after_vm:
            monkeypatch.setattr(backend, "configuration", reordered)
        context = Context(backend, journal)
        shutdown = await propose_shutdown(context, ShutdownOptions(Depth.STORAGE))
        await confirm_and_run(shutdown)
        start = await propose_start(context, StartOptions())
    for proposal in (shutdown, start):
        [sentence] = (each for each in list_effects(proposal) if "mail-ip" in each)
        assert ("together with the VM that it depends on" in sentence) is is_after_vm


@pytest.mark.parametrize("several", [False, True])
async def test_clear_lists_each_constraint_that_it_removes(backend, context, several):
    places = {vm: backend.cluster.vm(vm).node for vm in ("web1", "web2")}
    for vm, node in places.items():
        preference = Constraint(f"cli-prefer-{vm}", vm, node, ConstraintKind.PREFER)
        backend.world.execute(constraint_commands.add_constraint(preference).argv)
    await backend.refresh()
    left = [record(vm, prefers=node, life=Life.ABANDONED) for vm, node in places.items()]
    backend.show(lambda now: with_records(now, *left))
    if several:
        proposal = await propose_clears(context, [*places])
    else:
        proposal = await propose_clear(context, "web1")
    listed = [text.partition(":")[0] for text in list_effects(proposal) if "cli-prefer" in text]
    assert listed == ["cli-prefer-web1", "cli-prefer-web2"]


def test_advice_for_the_leftovers_of_a_rolling_reboot_is_to_continue_it(backend):
    left = with_records(backend.cluster, record("web1", prefers="bravo", life=Life.ABANDONED))

    def advise(mark):
        problems = judge_leftovers(with_node(left, "alpha", rolling_reboot=mark))
        return [step.command for step in next(problems).steps]

    both = ["vmferry rolling-reboot --continue", "vmferry clear web1"]
    assert advise("ann@jump since 2026-01-01 10:00") == both
    assert advise("bob@jump since 2026-01-01 10:00") == advise(None) == both[1:]


@pytest.mark.parametrize(
    ("disabled", "started", "advice"),
    [
        ("mail-service", (), "vmferry start mail-service"),
        ("mail-ip", (), "vmferry start mail-ip"),
        ("mail-ip", ("mail", "mail-ip"), None),
        (None, (), None),
    ],
)
def test_a_start_says_which_members_of_the_group_stay_stopped(disabled, started, advice):
    world = SimulatedBackend(3, 16, 1, 0, "calm").world
    world.execute(resource_commands.set_meta(disabled or "mail", "target-role", "Stopped").argv)
    world.advance(300)
    change = Change(ChangeKind.START, (), vm="mail")
    text = warning_of(world.cluster(), change, started)
    if advice is None:
        assert text == ""
    else:
        assert "mail-ip in the group mail-service will stay stopped" in text and advice in text
