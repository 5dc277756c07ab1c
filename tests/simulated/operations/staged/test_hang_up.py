"""After Ctrl-C or a hang-up, a command sees its own migrations to their end, and begins nothing.
After a second Ctrl-C it leaves, and names what remains."""

from __future__ import annotations

import asyncio
import json
import signal

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.cli.fixtures import home, vmferry
from support.cli.scene import calm, end_of, on
from support.virtual_clock import run_virtually, starting_at
from tui.cli.runner.progress import ProgressPrinter

__all__ = ["home", "vmferry"]

TWICE = (signal.SIGINT, signal.SIGINT)


@pytest.fixture
def run_until_copy(vmferry, monkeypatch):
    """Runs a command line, which gets signals from when it first reports a copy."""
    monkeypatch.setattr("asyncio.run", run_virtually)
    report = ProgressPrinter._report

    def run(backend: SimulatedBackend, line: str, signals=(signal.SIGINT,), apart_s=0.1):
        due = [*signals]

        def report_and_signal(printer, progress):
            report(printer, progress)
            if progress.migration and progress.migration.percent:
                for count, number in enumerate(due):
                    loop = asyncio.get_running_loop()
                    loop.call_later(count * apart_s, signal.raise_signal, number)
                due.clear()

        monkeypatch.setattr(ProgressPrinter, "_report", report_and_signal)
        return vmferry(*line.split(), on=backend)

    with starting_at(1_798_880_400.0):
        yield run


def slow(backend: SimulatedBackend) -> SimulatedBackend:
    for guest in backend.world.state.guests.values():
        guest.dirty_rate_bytes_per_s, guest.memory_bytes = 0.0, 1 << 30
        guest.migration_speed_bytes_per_s = 20 << 20
    return backend


def with_dependent() -> SimulatedBackend:
    backend = slow(calm(1))
    order = '<rsc_order id="o" first="web1" then="web2"/>'
    backend.world.execute(("cibadmin", "--create", "--scope", "constraints", "--xml-text", order))
    return backend


@pytest.mark.parametrize(
    "signals",
    [
        [signal.SIGINT],
        [signal.SIGHUP, signal.SIGHUP],
        [signal.SIGTERM, signal.SIGTERM],
        [signal.SIGTERM, signal.SIGHUP],
        [signal.SIGHUP, signal.SIGTERM],
        [signal.SIGINT, signal.SIGHUP],
    ],
    ids=["Ctrl-C", "closed terminal", "timeout", "systemd", "reordered", "Ctrl-C, then closed"],
)
def test_the_last_line_says_where_the_vm_has_arrived(run_until_copy, signals):
    backend = with_dependent()
    ended = run_until_copy(backend, "move web1 bravo --yes --json", signals)
    last = json.loads(ended.out.splitlines()[-1])
    assert (ended.code, last["event"], last["node"]) == (130, "interrupted", "bravo")
    assert "will start nothing new" in ended.err and "still ha" not in ended.err
    assert ended.err.endswith("interrupted: web1 is running on bravo\n")
    assert not end_of(backend).records and not backend.world.state.constraints


@pytest.mark.parametrize(
    ("signals", "apart_s"),
    [(TWICE, 0), (TWICE, 0.1), (TWICE, 5), ((signal.SIGHUP, signal.SIGTERM), 5)],
)
def test_a_second_request_leaves_and_names_the_dependent(run_until_copy, signals, apart_s):
    backend = with_dependent()
    ended = run_until_copy(backend, "move web1 bravo --yes", signals, apart_s)
    assert ended.code == 130 and end_of(backend).migrations
    assert "continues to migrate web1" in ended.err
    assert "web1 still has on-fail=block" in ended.err
    assert "web2 still has maintenance=TRUE" in ended.err


@pytest.mark.parametrize("apart_s", [0, 0.05, 0.5, 1])
@pytest.mark.parametrize("first", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_no_signal_splits_a_withdrawal(run_until_copy, first, apart_s):
    backend = slow(calm(1))
    before = on(backend, "charlie")
    ended = run_until_copy(backend, "evacuate charlie --yes", (first, *TWICE), apart_s)
    running = {each.vm for each in end_of(backend).migrations}
    assert ended.code == 130 and "once no change is half written" in ended.err
    assert not [vm.id for vm in end_of(backend).vms if vm.maintenance]
    backend.world.advance(600)
    assert on(backend, "charlie") == before - running != set()


def test_an_evacuation_begins_no_further_migration(run_until_copy):
    backend = calm(1)
    before = on(backend, "charlie")
    assert run_until_copy(backend, "evacuate charlie --yes --at-once 1").code == 130
    assert not end_of(backend).migrations and not end_of(backend).records
    backend.world.advance(600)
    assert len(before - on(backend, "charlie")) == 1


def reconnect(first: SimulatedBackend) -> SimulatedBackend:
    again = calm(1)
    again.world = first.world
    return again


def test_the_migration_of_an_earlier_run_is_finished_once_it_was_taken_up(run_until_copy):
    first = calm(1)
    first.world.guest("web1").migration_speed_bytes_per_s = 100 << 20
    run_until_copy(first, "move web1 bravo --yes", TWICE)
    assert end_of(first).migrations
    assert run_until_copy(reconnect(first), "evacuate charlie --yes").code == 130
    assert "web1" in on(first, "bravo") and not end_of(first).records


def test_an_earlier_run_that_the_operator_has_declined_is_left_alone(run_until_copy, monkeypatch):
    async def decline(*_, **__):
        return False

    first = calm(1)
    run_until_copy(first, "move web1 bravo --yes", TWICE)
    first.world.advance(120)
    earlier = [*Journal.default().unfinished(end_of(first))]
    monkeypatch.setattr("tui.cli.runner.resume._granted", decline)
    assert run_until_copy(reconnect(first), "evacuate charlie --yes").code == 130
    assert earlier and [*Journal.default().unfinished(end_of(first))] == earlier
