"""`vmferry balance` and `vmferry failback`."""

import json

from backends.clusters.simulated import SimulatedBackend
from backends.history.record import ClusterHistory
from backends.model.errors import TimedOut
from support.cli.scene import calm, on
from support.workflow_helpers import leave_room, written


def after_failover(node):
    """Return a cluster whose node has failed and is back, and the VMs that it had."""
    backend = calm()
    former = on(backend, node)
    for event in (backend.world.kill, backend.world.boot):
        event(node)
        backend.world.advance(120)
    assert former and not on(backend, node)
    return backend, former


def test_failback_finds_the_vms_of_a_failover_that_vmferry_did_not_see(vmferry):
    backend, former = after_failover("charlie")
    ended = vmferry("failback", "charlie", "--yes", on=backend)
    assert (ended.code, on(backend, "charlie")) == (0, former), ended.err
    assert vmferry("move", min(former), "bravo", "--yes", on=backend).code == 0
    assert "nothing to do" in vmferry("failback", "charlie", "--yes", on=backend).err


def test_failback_without_the_scheduler_says_what_is_not_known(vmferry, monkeypatch):
    async def time_out(*_):
        raise TimedOut("crm_simulate gave no answer")

    monkeypatch.setattr(ClusterHistory, "decided", time_out)
    backend = calm()
    former = on(backend, "charlie")
    backend.world.execute(("stonith_admin", "--reboot", "charlie"))  # It erases the history.
    backend.world.advance(240)
    assert vmferry("failback", "charlie", "--yes", on=backend).code == 0
    assert on(backend, "charlie") == former
    again = vmferry("failback", "charlie", "--yes", on=backend)
    assert again.code == 0 and "it is not known which VMs ran on charlie" in again.err


def test_failback_is_refused_while_the_node_is_down(vmferry):
    backend = calm()
    backend.world.kill("charlie")
    backend.world.advance(20)
    ended = vmferry("failback", "charlie", "--yes", on=backend)
    assert ended.code != 0 and "charlie is " in ended.err and not written(backend)


def test_balance_fills_an_empty_node_and_does_nothing_when_run_again(vmferry):
    backend, _ = after_failover("charlie")
    ended = vmferry("balance", "--yes", "--json", on=backend)
    plan, *_, done = map(json.loads, ended.out.splitlines())
    assert ended.code == 0 and on(backend, "charlie"), ended.err
    moved = {each["vm"]: each["node"] for each in done["vms"]}
    assert moved == {each["resource"]: each["target"] for each in plan["actions"]}
    assert "db-primary" not in moved
    sent = written(backend)
    again = vmferry("balance", "--yes", on=backend)
    assert (again.code, written(backend)) == (0, sent) and "nothing to do" in again.err


def test_balance_moves_a_vm_to_a_full_node_once_another_has_left_it(vmferry):
    backend = SimulatedBackend(2, 7, 1, 100.0, "calm")
    state = backend.world.state
    running = [guest for guest in state.guests.values() if guest.host]
    sizes = {"alpha": [32, 32], "bravo": [2, 4, 4, 4]}
    for guest in running:
        guest.memory_bytes = (sizes[guest.host].pop() if sizes[guest.host] else 1) << 30
        guest.dirty_rate_bytes_per_s, guest.migrate_to_timeout_s = 0, 3600.0
    leave_room(backend, alpha=1 << 29)
    state.hosts["bravo"].memory_bytes = state.hosts["alpha"].memory_bytes
    backend.world.advance(2)
    ended = vmferry("balance", "--yes", on=backend)
    assert ended.code == 0 and "make room for" in ended.err, ended.err
    assert "GiB needed" not in ended.err, ended.err
    assert "already well balanced" in vmferry("balance", "--yes", on=backend).err


def test_failback_advises_every_step_that_puts_the_node_back_in_service(vmferry):
    backend = calm()
    host = backend.world.state.hosts["charlie"]
    host.standby = host.maintenance = True
    backend.world.advance(5)
    ended = vmferry("failback", "charlie", "--yes", on=backend)
    assert "`vmferry maintenance charlie --end` and `vmferry unstandby charlie`" in ended.err
