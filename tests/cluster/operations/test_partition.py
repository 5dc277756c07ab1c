"""The target is cut off from the other nodes in mid-copy, while vmferry is connected to it."""

import asyncio
import re
from contextlib import contextmanager

from backends.model.errors import WorkflowFailed
from backends.operations.progress import Stage
from lab.network import address
from lab.pace import DOMAINS, held
from support.engine.acting import copied
from support.engine.copies import is_copying, rest
from support.engine.operator import DONE
from support.operations.acts import confirm, planned_move
from support.waiting import until
from support.workflow_helpers import failure_of, found

VM, SOURCE, TARGET, THIRD = "web1", "alpha", "charlie", "bravo"


@contextmanager
def partitioned(lab, node):
    """Drop all packets between the node and the other nodes. Its fencing fails until the end of
    the block, so that the operator still reaches it; the loss of power then removes the rules."""
    others = ",".join(address(each) for each in lab.nodes if each != node)
    lab.break_fencing()
    try:
        lab.members[node].firewall("-A", "INPUT", "-s", others, "-j", "DROP")
        lab.members[node].firewall("-A", "OUTPUT", "-d", others, "-j", "DROP")
        yield
    finally:
        lab.mend_fencing()
        lab.run(SOURCE, "stonith_admin", "--fence", node, check=False)


async def test_copy_to_partitioned_target_is_aborted_and_next_move_works(
    connect, operator, lab, journal
):
    operator.run("migrate", "app1", THIRD, "--yes").expect(DONE)  # the fencing then hits no guest
    before = lab.wait_guests()
    at_abort = []

    def note_abort(progress):
        # libvirt is asked, since a new DC does not know the copy.
        if progress.stage is Stage.ABORTING and not at_abort:
            job = lab.run(SOURCE, "virsh", "domjobinfo", DOMAINS[VM], check=False)
            at_abort.extend(int(ms) / 1000 for ms in re.findall(r"Time elapsed: +(\d+)", job))

    async with connect(TARGET) as backend:
        proposal = await planned_move(backend, VM, TARGET, journal)
        move = asyncio.create_task(confirm(proposal, note_abort))
        with held(lab, VM):
            await copied(backend, VM)
            assert backend.cluster.queried_node == TARGET
            with partitioned(lab, TARGET):
                await until(lambda: backend.cluster.queried_node != TARGET, "another node is asked")
                async with connect(TARGET) as newcomer:
                    await until(lambda: newcomer.cluster.quorum, "a newcomer finds the quorum")
                await until(lambda: not is_copying(lab, VM), "the copy is aborted")
        assert isinstance(await failure_of(move), WorkflowFailed)
        vm = found(backend, VM)
        assert (vm.nodes, vm.maintenance, backend.cluster.records) == ((SOURCE,), False, ())
    assert at_abort[0] < vm.migrate_to_timeout_s / 2
    assert lab.run(SOURCE, "virsh", "domjobinfo", DOMAINS[VM]).split() == ["Job", "type:", "None"]
    rest(lab)
    operator.run("migrate", VM, THIRD, "--yes").expect(DONE)
    assert all(guest.boot_id == before[name].boot_id for name, guest in lab.wait_guests().items())
