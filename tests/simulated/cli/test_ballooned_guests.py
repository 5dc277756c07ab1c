"""Guests that use less than their maximum memory need only what they use to migrate."""

from __future__ import annotations

import pytest

from support.cli.scene import calm, on
from support.workflow_helpers import leave_room, written

GiB = 1 << 30
WARNING = "would not have enough memory if"


def ballooned(**room):
    """Return a cluster whose guests on charlie each use 1 of their 16 GiB."""
    backend = calm()
    for vm in on(backend, "charlie"):
        guest = backend.world.guest(vm)
        guest.memory_bytes, guest.untouched_bytes = 16 * GiB, 15 * GiB
        backend.world.state.touch(guest)
    leave_room(backend, **room)
    return backend


@pytest.mark.parametrize(
    "command",
    [
        "evacuate charlie",
        "evacuate charlie --standby",
        "rolling-reboot charlie",
        "move {0} bravo",
        "move {0} {1} bravo",
    ],
)
def test_guests_move_with_a_warning_if_only_their_maximum_does_not_fit(vmferry, command):
    backend = ballooned(alpha=8 * GiB, bravo=8 * GiB, charlie=2 * GiB)
    words = command.format(*sorted(on(backend, "charlie"))).split()
    ended = vmferry(*words, "--yes", on=backend)
    assert ended.code == 0, ended.err
    assert WARNING in ended.err and "OVERFILLS" not in ended.err


def test_evacuation_prefers_a_node_with_room_for_the_maximum(vmferry):
    backend = ballooned(alpha=8 * GiB, bravo=200 * GiB)
    leaving = on(backend, "charlie")
    ended = vmferry("evacuate", "charlie", "--yes", on=backend)
    assert ended.code == 0 and WARNING not in ended.err
    assert leaving <= on(backend, "bravo")


def test_guest_stays_if_its_resident_memory_fits_only_without_a_margin(vmferry):
    backend = ballooned(alpha=GiB, bravo=GiB)
    ended = vmferry("evacuate", "charlie", "--yes", on=backend)
    assert ended.code != 0 and written(backend) == []


def test_guest_that_is_restarted_needs_all_of_its_memory(vmferry):
    backend = ballooned(alpha=8 * GiB, bravo=8 * GiB)
    guest = backend.world.guest(min(on(backend, "charlie")))
    guest.allow_migrate = False
    backend.world.state.touch(guest)
    ended = vmferry("evacuate", "charlie", "--standby", "--yes", "--allow-reboot", on=backend)
    assert (ended.code, written(backend)) == (4, []) and "--allow-overfill" in ended.err
