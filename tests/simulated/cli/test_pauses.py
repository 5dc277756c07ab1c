"""Commands say why a guest is paused, or why it does not start."""

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.model.cluster import Failure, PauseReason


@pytest.mark.parametrize(
    "line",
    [
        "status",
        "why web1",
        "check",
        "doctor",
        "migrate web1 bravo --dry-run",
        "restart web1 --dry-run",
        "evacuate alpha --dry-run",
    ],
)
def test_the_reason_of_a_pause_is_named(vmferry, line):
    backend = SimulatedBackend(3, 6, scenario="calm")
    guest = backend.world.guest("web1")
    guest.paused, guest.pause_reason = True, PauseReason.IO_ERROR
    backend.world.state.touch(guest)
    said = vmferry(*line.split(), on=backend).out
    assert "paused (I/O error)" in said
    assert ("its guest is paused" in said) == (line == "doctor"), "no command reports it twice"


def test_a_paused_guest_is_not_called_running_after_its_move(vmferry):
    backend = SimulatedBackend(3, 6, speed=100, scenario="calm")
    guest = backend.world.guest("web1")
    guest.paused, guest.pause_reason = True, PauseReason.USER
    backend.world.state.touch(guest)
    said = vmferry("move", "web1", "bravo", "--yes", on=backend).err
    assert "web1 is now paused on bravo" in said


def test_start_names_the_failed_start_and_the_cleanup(vmferry):
    backend = SimulatedBackend(3, 6, scenario="calm")
    backend.world.guest("web1").cannot_start_on = frozenset({"bravo", "charlie"})
    backend.world.kill("alpha")
    backend.world.advance(300)
    backend.world.state.failures = [Failure("web1", "bravo", "start", 1, "no such disk", None)]
    said = vmferry("start", "web1", "--dry-run", on=backend).err
    assert "failed on bravo: no such disk" in said and "`vmferry cleanup web1`" in said
