"""No workflow starts that an option, a permission or a missing answer would leave half done."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress

import pytest
from msgspec import structs

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.commands import prefer
from backends.clusters.simulated.state import MiB
from backends.journal.intents import RescueIntent
from backends.journal.store import Journal
from backends.model.cluster import ConstraintKind, Fencing
from backends.model.commands import cib_commands, constraint_commands, guest_commands, node_commands
from backends.model.errors import Refused, WorkflowFailed
from backends.model.findings import Facts, ProbeResult
from backends.model.replace import replace
from backends.operations.progress import Progress
from backends.operations.supervising.rescue.absence import PROCESSES, is_absent, nodes_in_doubt
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.evacuation.prediction import plan_evacuation
from support.core import clusters
from support.operations.acts import clear, confirm, end_standby, move, planned_move, rescue
from support.operations.scene import boots, configured, left_behind, place, rebooted, running_on
from support.waiting import until
from support.workflow_helpers import (
    carry_out,
    confirm_and_run,
    failure_of,
    found,
    unfinished,
    written,
)

VM = "web1"
NO_PROBES = cib_commands.set_option("enable-startup-probes", "false").argv


@pytest.fixture
async def backend() -> AsyncIterator[SimulatedBackend]:
    """Slow enough to see a migration from its beginning to its end."""
    async with SimulatedBackend(3, 16, 1, speed=6, scenario="calm") as backend:
        yield backend


def elsewhere(backend: SimulatedBackend) -> str:
    return next(node.name for node in backend.cluster.nodes if node.name != place(backend, VM))


async def being_copied(backend: SimulatedBackend) -> str:
    """A colleague moves the VM; where to."""
    target = elsewhere(backend)
    backend.world.execute(constraint_commands.move(VM, target).argv)
    await until(lambda: (m := backend.cluster.migration(VM)) and m.percent, "being copied")
    return target


@pytest.mark.parametrize("mode", [RescueMode.ABORT, RescueMode.GUARD])
async def test_a_rescue_without_probes_is_refused_before_anything_is_touched(
    backend: SimulatedBackend, journal: Journal, mode: RescueMode
) -> None:
    """Pacemaker would forget the running guest, never look for it, and start it again."""
    backend.world.execute(NO_PROBES)
    target, before = await being_copied(backend), boots(backend)
    error = await failure_of(carry_out(rescue, backend, VM, mode, journal))
    assert isinstance(error, Refused) and "enable-startup-probes is false" in str(error)
    assert str(cib_commands.set_option("enable-startup-probes", "true")) in str(error)
    assert (written(backend), unfinished(journal)) == ([], [])
    await until(lambda: place(backend, VM) == target and not backend.cluster.migrations, "there")
    assert rebooted(backend, before) == set()


async def test_a_move_without_probes_says_what_it_cannot_prevent_and_arrives(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """There and back: the old history on its first node is cleared, and no probe follows."""
    backend.world.execute(NO_PROBES)
    await backend.refresh()
    before = boots(backend)
    for target in (elsewhere(backend), place(backend, VM) or ""):
        plan = await planned_move(backend, VM, target, journal)
        risks = (*plan.briefing.warnings, *plan.briefing.risks)
        assert any("cannot prevent it: enable-startup-probes" in risk for risk in risks)
        await confirm_and_run(plan)
        assert place(backend, VM) == target
    assert rebooted(backend, before) == set()
    assert left_behind(backend) == []


async def test_a_move_that_is_refused_has_changed_nothing(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """Not even the history that an earlier stay has left on the target."""
    away, home = elsewhere(backend), place(backend, VM) or ""
    await carry_out(move, backend, VM, away, journal)
    plan = await planned_move(backend, VM, home, journal)
    before = await configured(backend), found(backend, VM).history
    backend.world.guest(VM).snapshots = ("nightly",)
    error = await failure_of(confirm_and_run(plan))
    assert isinstance(error, Refused) and "snapshots" in str(error)
    assert (await configured(backend), found(backend, VM).history) == before
    assert unfinished(journal) == []


async def test_vm_that_cannot_be_rescued_is_not_put_into_maintenance(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """A colleague removes its constraint: the plan has said what that may do."""
    backend.world.execute(NO_PROBES)
    await backend.refresh()
    plan = await planned_move(backend, VM, elsewhere(backend), journal)

    def remove_constraint(progress: Progress) -> None:
        if progress.migration is not None and progress.migration.percent:
            backend.world.execute(constraint_commands.clear(VM).argv)

    with suppress(WorkflowFailed):
        await confirm(plan, remove_constraint)
    assert not any("maintenance" in command for command in written(backend))
    assert left_behind(backend) == []


async def test_an_abort_ends_the_copy_and_no_backup(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """One job at a time: `domjobabort` would end the backup, and let the migration begin."""
    home, guest = place(backend, VM), backend.world.guest(VM)
    guest.migration_speed_bytes_per_s = 20 * MiB
    await being_copied(backend)
    guest.job = "Backup"
    abort = str(guest_commands.abort_job(VM, home or ""))
    seen = []

    def end_backup(progress: Progress) -> None:
        seen.append(progress.text)
        if "(Backup)" in progress.text:
            assert abort not in written(backend)
            guest.job = None

    await rescue(backend, VM, RescueMode.ABORT, journal, end_backup)
    assert any("(Backup)" in text for text in seen)
    assert place(backend, VM) == home
    assert left_behind(backend) == []


async def test_an_abort_is_refused_where_libvirt_could_not_be_told_of_it(
    backend: SimulatedBackend, journal: Journal
) -> None:
    home = place(backend, VM) or ""
    await being_copied(backend)
    backend.world.state.hosts[home].libvirt_down = "permission denied"
    error = await failure_of(carry_out(rescue, backend, VM, RescueMode.ABORT, journal))
    assert isinstance(error, Refused) and f"virsh on {home}" in str(error)
    assert written(backend) == []


async def test_the_constraint_of_a_move_that_has_just_begun_is_no_leftover(
    backend: SimulatedBackend, journal: Journal
) -> None:
    target = elsewhere(backend)
    backend.world.execute(constraint_commands.move(VM, target).argv)
    backend.world.state.unsettled = False  # Pacemaker has not looked yet
    backend._states.publish(backend.world.cluster())
    error = await failure_of(carry_out(clear, backend, VM, journal))
    assert isinstance(error, Refused) and "moved" in str(error)
    assert written(backend) == []


async def test_a_constraint_on_a_node_that_left_holds_no_move_up_and_can_be_removed(
    backend: SimulatedBackend, journal: Journal
) -> None:
    away, state = elsewhere(backend), backend.world.state
    state.constraints.append(prefer(VM, "delta"))
    ban = replace(prefer(VM, "delta"), id=f"cli-ban-{VM}-on-delta", kind=ConstraintKind.BAN)
    state.constraints.append(ban)
    backend.world.execute(("crm_resource", "--clear", "-r", "web2"))
    state.touch(backend.world.guest(VM))
    await backend.refresh()
    await carry_out(move, backend, VM, away, journal)
    assert {each.id for each in found(backend, VM).constraints} == {ban.id, f"cli-prefer-{VM}"}
    await carry_out(clear, backend, VM, journal)
    assert left_behind(backend) == []


@pytest.mark.parametrize("lifetime", ["reboot", "forever"])
async def test_a_standby_of_either_kind_is_ended(
    backend: SimulatedBackend, journal: Journal, lifetime: str
) -> None:
    words = ("crm_standby", "--node", "bravo", "--update", "on", "--lifetime", lifetime)
    backend.world.execute(words)
    await until(lambda: not running_on(backend, "bravo") and not backend.world.busy, "it empty")
    await until(lambda: not backend.cluster.migrations, "rest")
    await carry_out(end_standby, backend, "bravo", journal)
    node = backend.cluster.node("bravo")
    assert node is not None and not node.standby


async def test_guest_counts_as_absent_from_unprobed_node_only_with_proof(
    backend: SimulatedBackend,
) -> None:
    """Pacemaker was stopped on its node, and a VM in maintenance goes on running there."""
    home, guest = place(backend, VM) or "", backend.world.guest(VM)
    host = backend.world.state.hosts[home]
    intent = RescueIntent(
        kind="abort", vm=VM, source=home, target=elsewhere(backend), at=backend.world.state.now
    )

    async def in_doubt() -> tuple[str, ...]:
        await backend.refresh()
        return await nodes_in_doubt(backend, intent, fenced_before=())

    assert await in_doubt() == ()  # Pacemaker looks there itself
    host.online = False
    assert await in_doubt() == (home,), "its process is seen"
    host.libvirt_down = "nobody answers"
    assert await in_doubt() == (home,), "a silent libvirt proves nothing"
    guest.host = None
    assert await in_doubt() == (), "the node lists its processes, and this one is not there"
    host.alive = False
    assert await in_doubt() == (home,), "a silent node proves nothing"
    backend.world.state.fencing.append(Fencing(home, "off", "success"))
    assert await in_doubt() == (), "it was fenced"
    intent = structs.replace(intent, source="delta")
    assert await in_doubt() == ("delta",), "removed from the cluster, a node may go on by itself"


@pytest.mark.parametrize(
    ("processes", "absent"),
    [
        ("    1 /sbin/init\n  900 qemu-system-x86_64 -name guest=web1,debug-threads=on", False),
        ("    1 /sbin/init\n  900 qemu-system-x86_64 -name guest=web10,debug-threads=on", True),
        ("    1 /sbin/init\n  900 vi web1.xml", True),
        ("    1 /sbin/init\n  800 /usr/sbin/xenstored --pid-file x\n  900 -bash", False),
        ("  900 -bash", False),
        ("    1 [systemd]\n  900 -bash", False),
        ("", False),
    ],
    ids=["runs", "another", "its file", "xen", "own processes only", "no arguments", "nothing"],
)
def test_incomplete_process_list_proves_nothing(processes: str, absent: bool) -> None:
    facts = Facts("alpha", {PROCESSES.name: ProbeResult(0, processes)})
    guest = clusters.vm(VM)
    cluster = clusters.make_cluster(guest)
    assert is_absent(facts, guest, cluster) is absent
    assert not is_absent(Facts("alpha", error="no route to host"), guest, cluster)


@pytest.mark.parametrize(("running", "absent"), [("shop", False), ("web2", True)])
def test_guest_whose_name_is_not_known_may_be_any_of_no_other_vm(running, absent):
    processes = f"1 /sbin/init\n900 qemu-system-x86_64 -name guest={running},debug-threads=on"
    facts = Facts("alpha", {PROCESSES.name: ProbeResult(0, processes)})
    guest = replace(clusters.vm(VM), domain=None)
    assert is_absent(facts, guest, clusters.make_cluster(guest, clusters.vm("web2"))) is absent


async def test_an_abort_that_pacemaker_would_undo_at_once_is_refused(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """Its location constraints want it on the target: it would have to stay in maintenance."""
    backend.world.guest(VM).preferences[elsewhere(backend)] = 500
    backend.world.state.configured()
    await until(lambda: (m := backend.cluster.migration(VM)) and m.percent, "being copied")
    error = await failure_of(carry_out(rescue, backend, VM, RescueMode.ABORT, journal))
    assert isinstance(error, Refused) and "Pacemaker would immediately migrate web1" in str(error)
    assert (written(backend), unfinished(journal)) == ([], [])


async def test_evacuation_is_refused_if_standby_would_have_no_effect(
    backend: SimulatedBackend, journal: Journal
) -> None:
    """`crm_standby` would end well, and change nothing."""
    words = ("crm_standby", "--node", "bravo", "--lifetime", "reboot", "--update", "off")
    backend.world.execute(words)
    await backend.refresh()
    with pytest.raises(Refused, match="off until its next reboot") as refused:
        await plan_evacuation(backend, "bravo")
    assert str(node_commands.delete_standby("bravo")) in str(refused.value)
    backend.world.execute(node_commands.delete_standby("bravo").argv)
    await backend.refresh()
    assert (await plan_evacuation(backend, "bravo")).vms
