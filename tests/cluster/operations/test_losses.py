"""What the audit predicts is what happens when nodes die, VM by VM, however it is configured."""

from __future__ import annotations

import logging
import os
import random
import re
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from backends.audit.run import audit
from backends.audit.text import reasons
from backends.model.audit import Fate, LossReport
from backends.model.cluster import Cluster
from lab import VMS, Lab
from lab.cib import MEMORY_MIB
from lab.reset import restore
from support.engine.fixtures import new_backend
from support.engine.loss_twists import Scene, chosen
from support.waiting import until

pytestmark = [pytest.mark.loss, pytest.mark.lab]

OVER_S = 150


@pytest.fixture(scope="module")
def five_nodes() -> Iterator[Lab]:
    with Lab.up(5, base=f"five-{os.getpid()}", owner=os.getpid()) as lab:
        lab.enter_network()
        yield lab


@pytest.mark.parametrize("case", range(24))
async def test_a_loss_does_to_each_vm_what_was_predicted(case: int, lab: Lab) -> None:
    await kill_and_compare(lab, case, 1)


@pytest.mark.parametrize("case", range(4))
async def test_loss_of_two_nodes_matches_the_prediction(case: int, five_nodes: Lab) -> None:
    await kill_and_compare(five_nodes, case, 2)


async def kill_and_compare(lab: Lab, case: int, count: int) -> None:
    restore(lab)
    dice = random.Random(case)
    places = lab.wait(lambda: everywhere(lab), 60, "every VM to run")
    hosts_first = sorted(lab.nodes, key=lambda node: (node not in places.values(), dice.random()))
    lost = tuple(sorted(hosts_first[:count]))
    twists = chosen(case, dice, fencing=count == 1)
    with ExitStack() as undo:
        scene = Scene(lab, dice, lost, undo)
        for twist in twists:
            twist(scene, places)
        lab.wait(lambda: is_at_rest(lab), OVER_S, "rest")
        before, guests = lab.cluster.placement(), running(scene)
        room = {node: len(guests[node]) + further_guests(lab, node) for node in scene.survivors}
        boots = {vm: lab.wait_guest(vm).boot_id for vm in before if before[vm] not in lost}
        async with new_backend(lab, scene.survivors[0]) as backend:
            await until(lambda: is_measured(backend.cluster), "libvirt on every node")
            found = await audit(backend, pairs=count > 1)
        (report,) = (each for each in found.reports if each.loss.nodes == lost)
        logging.getLogger(__name__).warning("%s: %s", [t.__name__ for t in twists], report)
        assert found.doubts == ()
        assert all(reasons(each, 0) for each in report.down)

        undo.callback(switch_on, scene)
        kill(lab, lost)
        guests = running(scene)
        assert sorted((vm, node) for node in guests for vm in guests[node]) == sorted(
            predicted(report, before).items()
        )
        too_many = Counter({node: len(guests[node]) - room[node] for node in guests})
        assert +too_many == Counter(e.target for e in report.vms if e.fate is Fate.NO_ROOM)
        fates = {each.vm: each.fate for each in report.vms}
        for vm, boot_id in boots.items():
            if fates.get(vm) in (None, Fate.MOVED, Fate.RESTARTED):
                restarted = lab.wait_guest(vm).boot_id != boot_id
                assert restarted == (fates.get(vm) is Fate.RESTARTED), vm


def everywhere(lab: Lab) -> dict[str, str] | None:
    places = lab.cluster.placement()
    return places if len(places) == len(VMS) else None


def is_measured(cluster: Cluster) -> bool:
    """A libvirtd that has just started answers late. A VM's size needs the name of its domain."""
    sizes = all(vm.memory_bytes for vm in cluster.vms if vm.node is not None)
    return sizes and all(n.memory_used_bytes and n.cpu_percent is not None for n in cluster.nodes)


def is_at_rest(lab: Lab) -> bool:
    lab.hurry()
    return lab.cluster.is_idle()


def running(scene: Scene) -> dict[str, list[str]]:
    """The guests of each survivor, as its libvirt lists them."""
    names = {vm.domain_name: vm.name for vm in VMS}
    return {
        node: [names[each] for each in scene.lab.run(node, "virsh", "list", "--name").split()]
        for node in scene.survivors
    }


def further_guests(lab: Lab, node: str) -> int:
    """For how many more the node has memory."""
    (kib,) = re.findall(r"MemAvailable: +(\d+)", lab.run(node, "cat", "/proc/meminfo"))
    return int(kib) // 1024 // MEMORY_MIB


def predicted(report: LossReport, before: dict[str, str]) -> dict[str, str]:
    """Where each VM runs afterwards; those that run nowhere are left out."""
    after = {**before, **{each.vm: each.target for each in report.vms}}
    return {vm: node for vm, node in after.items() if node is not None}


def kill(lab: Lab, lost: tuple[str, ...]) -> None:
    """Cut the power of these nodes at once. Wait until they are fenced and the cluster is at rest,
    or until a fencing has failed again and again."""

    def failed() -> int:
        history = lab.cluster.ask("stonith_admin", "--history=*", "--verbose", "--output-as=xml")
        return history.count('status="failed"')

    def is_over() -> bool:
        nodes = [n for n in lab.crm_mon().iterfind("./nodes/node") if n.get("name") in lost]
        if any(node.get("online") == "true" for node in nodes):
            return False
        if any(node.get("unclean") == "true" for node in nodes):
            return failed() > earlier + 1 and not lab.cluster.pending()
        return is_at_rest(lab)

    earlier = failed()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lab.kill, lost))
    lab.wait(is_over, OVER_S, f"{lost} to be fenced, or not")


def switch_on(scene: Scene) -> None:
    """Before a broken device is mended: it would fence the nodes while they boot."""
    for node in scene.lost:
        scene.run("stonith_admin", "--confirm", node, check=False)
    for node in scene.lost:
        scene.lab.start(node)
    scene.lab.wait_online()
