"""An operation that overwrites a preference says how to restore it."""

import pytest

from backends.model.cluster import Constraint, ConstraintKind
from backends.model.commands import constraint_commands
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from support.operations.acts import evacuate, rolling_reboot
from support.operations.scene import typed

RESTORE = "vmferry prefer web1 alpha"


async def prefer_alpha(backend, expires=None):
    preference = Constraint("cli-prefer-web1", "web1", "alpha", ConstraintKind.PREFER, expires)
    typed(backend, *constraint_commands.add_constraint(preference).argv)
    await backend.refresh()


def list_advised(said):
    notes = [each.text for each in said if each.is_note and "no longer prefers" in each.text]
    return [text.split("`")[1] for text in notes]


@pytest.mark.parametrize("is_newer_than_plan", [True, False])
@pytest.mark.parametrize("shut_down", [[], ["web1"]])
async def test_rolling_reboot_names_a_lost_preference_once(
    backend, journal, is_newer_than_plan, shut_down
):
    if shut_down:
        guest = backend.world.guest("web1")
        guest.allow_migrate = False
        backend.world.state.touch(guest)
        await backend.refresh()
    if not is_newer_than_plan:
        await prefer_alpha(backend)
    planned, said = await plan_rolling_reboot(backend, ["alpha"], shut_down=shut_down), []
    if is_newer_than_plan:
        await prefer_alpha(backend)
    await rolling_reboot(backend, planned, journal, said.append)
    assert bool(backend.cluster.vm("web1").constraints) == bool(shut_down)
    assert list_advised(said) == ([] if shut_down else [RESTORE])


@pytest.mark.parametrize(
    ("expires", "advised"),
    [
        (None, [RESTORE]),
        ("2099-01-01 00:00:00Z", [f"{RESTORE} --for TIME"]),
        ("2001-01-01 00:00:00Z", []),
    ],
)
async def test_evacuation_names_a_lost_preference_unless_it_had_expired(
    backend, journal, expires, advised
):
    await prefer_alpha(backend, expires)
    said = []
    await evacuate(backend, "alpha", EvacuationWay.VM_BY_VM, journal, said.append)
    assert not backend.cluster.vm("web1").constraints
    assert list_advised(said) == advised
