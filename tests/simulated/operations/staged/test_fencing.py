"""A fence test cuts the power only of a node that is known to be empty at that moment."""

from functools import partial

import pytest

from backends.model.cluster import UnmanagedDomain
from backends.model.commands import node_commands
from backends.model.errors import Refused
from backends.model.findings import NO_ANSWER
from backends.model.replace import replace
from backends.operations.workflows.fence_test import propose_fence_test
from backends.operations.workflows.reboot.boot_id import BOOT_ID
from support.operations.scene import typed
from support.operations.states import with_node, with_vm
from support.pacemaker.cibs import nvpairs
from support.workflow_helpers import confirm_and_run, written


@pytest.fixture(autouse=True)
async def empty_alpha(backend):
    typed(backend, *node_commands.standby("alpha", on=True).argv)
    await backend.advance(20)


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (partial(with_node, name="alpha", standby=False), "in standby first"),
        (partial(with_vm, nodes=("alpha", "bravo")), "has to be empty"),
        (
            partial(with_node, name="alpha", unmanaged_domains=(UnmanagedDomain("scratch"),)),
            "scratch",
        ),
        (partial(with_node, name="alpha", rolling_reboot="bob"), "bob"),
        (partial(replace, fencing_enabled=False), "fencing is disabled"),
    ],
)
async def test_power_stays_on_if_a_danger_is_newer_than_the_plan(backend, context, change, reason):
    proposal = await propose_fence_test(context, "alpha")
    backend.show(change)
    with pytest.raises(Refused, match=reason):
        await confirm_and_run(proposal)
    assert not written(backend)


async def test_power_stays_on_if_no_boot_id_could_prove_the_cut(backend, context):
    backend.answers["alpha", BOOT_ID.name] = NO_ANSWER
    with pytest.raises(Refused, match="boot id"):
        await confirm_and_run(await propose_fence_test(context, "alpha"))


async def test_node_that_would_reboot_itself_proves_no_device(backend, context):
    backend.configure(
        "crm_config", nvpairs("cluster_property_set", "more", {"fence-reaction": "panic"})
    )
    with pytest.raises(Refused, match="proves nothing"):
        await propose_fence_test(context, "alpha")
