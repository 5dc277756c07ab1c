"""After a hang-up, a command sees its own migrations to their end, and begins nothing."""

from __future__ import annotations

import json

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.cli.fixtures import home, vmferry
from support.cli.scene import calm, end_of, on
from support.virtual_clock import run_virtually, starting_at
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.signals import INTERRUPTION, Interruption

__all__ = ["home", "vmferry"]


@pytest.fixture
def run_until_copy(vmferry, monkeypatch):
    """Runs a command line, which gets a signal when it first reports a copy."""
    monkeypatch.setattr("asyncio.run", run_virtually)
    report = ProgressPrinter._report

    def run(backend: SimulatedBackend, line: str, signal=Interruption.hang_up):
        def report_and_signal(printer, progress):
            report(printer, progress)
            if progress.migration and progress.migration.percent:
                signal(INTERRUPTION.get())

        monkeypatch.setattr(ProgressPrinter, "_report", report_and_signal)
        return vmferry(*line.split(), on=backend)

    with starting_at(1_798_880_400.0):
        yield run


def test_the_last_line_says_where_the_vm_has_arrived(run_until_copy):
    backend = calm(1)
    ended = run_until_copy(backend, "move web1 bravo --yes --json")
    last = json.loads(ended.out.splitlines()[-1])
    assert (ended.code, last["event"], last["node"]) == (130, "interrupted", "bravo")
    assert "detached" not in ended.err
    assert not end_of(backend).records and not backend.world.state.constraints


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
    run_until_copy(first, "move web1 bravo --yes", Interruption.terminate)
    assert end_of(first).migrations
    assert run_until_copy(reconnect(first), "evacuate charlie --yes").code == 130
    assert "web1" in on(first, "bravo") and not end_of(first).records


def test_an_earlier_run_that_the_operator_has_declined_is_left_alone(run_until_copy, monkeypatch):
    async def decline(*_, **__):
        return False

    first = calm(1)
    run_until_copy(first, "move web1 bravo --yes", Interruption.terminate)
    first.world.advance(120)
    earlier = [*Journal.default().unfinished(end_of(first))]
    monkeypatch.setattr("tui.cli.runner.resume._granted", decline)
    assert run_until_copy(reconnect(first), "evacuate charlie --yes").code == 130
    assert earlier and [*Journal.default().unfinished(end_of(first))] == earlier
