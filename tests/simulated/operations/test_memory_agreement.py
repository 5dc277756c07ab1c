"""Doctor, audit, verdicts and evacuation give the same answers about the same memory."""

from itertools import product
from random import Random

import pytest

from backends.audit.run import audit
from backends.doctor.examine import examine
from backends.model.audit import Fate
from backends.model.findings import State
from backends.model.plan import VerdictKind
from backends.operations.planning.proposal import Context
from backends.operations.workflows.evacuation.plan import EvacuationWay
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from support.cli.scene import calm
from support.virtual_clock import virtually
from support.workflow_helpers import leave_room

GiB = 1 << 30
VMS = ("db-primary", "build-7", "gitlab", "files")
"""The VMs on charlie."""


def cluster_with(sizes, free, untouched=0):
    """Return a cluster whose VMs on charlie may run anywhere. All numbers are GiB."""
    backend = calm()
    replica = backend.world.guest("db-replica")
    replica.apart_from = None
    backend.world.state.touch(replica)
    for name, size in zip(VMS, sizes, strict=True):
        guest = backend.world.guest(name)
        guest.memory_bytes, guest.untouched_bytes = size * GiB, untouched * GiB
        backend.world.state.touch(guest)
    leave_room(backend, **{node: size * GiB for node, size in free.items()})
    return backend


def generate(seed):
    """Return sizes of VMs, and free memory that is about as much as they need."""
    random = Random(seed)
    sizes = [random.randint(4, 24) for _ in VMS]
    alpha = random.randint(4, sum(sizes) - 4)
    return sizes, {"alpha": alpha, "bravo": sum(sizes) - alpha + random.randint(-1, 6)}


def can_be_packed(sizes, free):
    for nodes in product(free, repeat=len(sizes)):
        left = dict(free)
        for size, node in zip(sizes, nodes, strict=True):
            left[node] -= size
        if min(left.values()) >= 0:
            return True
    return False


async def doctor_finds_room(backend):
    findings = (await examine(backend)).findings
    (finding,) = (e for e in findings if (e.check, e.node) == ("loss of the node", "charlie"))
    return finding.state is State.OK


async def audit_finds_room(backend):
    reports = (await audit(backend)).reports
    (report,) = (each for each in reports if each.loss.nodes == ("charlie",))
    return all(each.fate is Fate.STARTED for each in report.vms)


@pytest.mark.parametrize(
    ("sizes", "free"),
    [
        ((24, 16, 16, 1), {"alpha": 36, "bravo": 28}),
        ((8, 8, 8, 8), {"alpha": 32, "bravo": 32}),
        ((8, 8, 8, 8), {"alpha": 17, "bravo": 15}),
        *map(generate, range(12)),
    ],
)
@virtually
async def test_doctor_audit_and_evacuation_agree(journal, sizes, free):
    fits = can_be_packed(sizes, free)
    async with cluster_with(sizes, free) as backend:
        proposal = await propose_evacuation(Context(backend, journal), "charlie")
        assert (not proposal.plan.misfits) == fits
        assert all(each.fits for each in proposal.table.overview.memory) == fits

        # After a failure, as in a standby, Pacemaker chooses the nodes without regard to memory.
        by_standby = proposal.plan.loads(EvacuationWay.STANDBY)
        assert await audit_finds_room(backend) == all(each.fits for each in by_standby)

        assert await doctor_finds_room(backend) == fits


@virtually
async def test_ballooned_guests_can_be_evacuated_to_nodes_where_they_could_not_boot(journal):
    async with cluster_with([16] * 4, {"alpha": 8, "bravo": 8}, untouched=15) as backend:
        proposal = await propose_evacuation(Context(backend, journal), "charlie")
        assert len(proposal.plan.moves) == 4 and not proposal.stakes.overfilled
        assert not await doctor_finds_room(backend)
        assert not await audit_finds_room(backend)


@pytest.mark.parametrize(("free", "fits"), [(14, True), (13, False)])
@virtually
async def test_a_verdict_counts_the_colocated_vm_that_comes_along(free, fits):
    backend = calm()
    leave_room(backend, bravo=free * GiB)
    async with backend:
        plan = await backend.plan(["api"], "bravo")  # It has 8 GiB, and cache has 6.
    assert (plan.verdict.kind is not VerdictKind.NO_ROOM) == fits
