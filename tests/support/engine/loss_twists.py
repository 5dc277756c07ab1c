"""Random changes to the lab that decide what becomes of VMs when nodes die."""

from __future__ import annotations

import random
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass

from lab import VMS, Lab
from lab.cib import MEMORY_MIB, MONITOR_S
from support.waiting import PATIENCE_S

RESOURCES = {vm.name: vm.group or vm.name for vm in VMS}


@dataclass(frozen=True)
class Scene:
    """`lost`: the nodes that are going to die. `undo`: for what `lab.reset.restore` leaves."""

    lab: Lab
    dice: random.Random
    lost: tuple[str, ...]
    undo: ExitStack

    @property
    def survivors(self) -> list[str]:
        return [node for node in self.lab.nodes if node not in self.lost]

    def run(self, *argv: object, check: bool = True) -> None:
        self.lab.run(self.survivors[0], *argv, check=check)

    def create(self, scope: str, xml: str) -> None:
        self.run("cibadmin", "--create", "--scope", scope, "--xml-text", xml)

    def victim(self, places: Places) -> str:
        """A VM of a node that is going to die."""
        return self.dice.choice(sorted(vm for vm, node in places.items() if node in self.lost))


Places = dict[str, str]
Twist = Callable[[Scene, Places], None]


def bans(scene: Scene, places: Places) -> None:
    dice = scene.dice
    for vm in sorted({scene.victim(places), *dice.sample(sorted(places), dice.randint(0, 2))}):
        others = [node for node in scene.lab.nodes if node != places[vm]]
        for node in dice.sample(others, dice.randint(len(others) - 1, len(others))):
            scene.run("crm_resource", "--ban", "--resource", RESOURCES[vm], "--node", node)


def colocation(scene: Scene, places: Places) -> None:
    victim = scene.victim(places)
    pair = [victim, scene.dice.choice(sorted(set(places) - {victim}))]
    one, other = scene.dice.sample(pair, 2)
    score = "INFINITY" if places[one] == places[other] else "-INFINITY"
    words = f'rsc="{RESOURCES[one]}" with-rsc="{RESOURCES[other]}" score="{score}"'
    scene.create("constraints", f'<rsc_colocation id="t-with" {words}/>')


def utilization(scene: Scene, places: Places) -> None:
    """Each node has room for what is there, and for up to two more."""
    for node in scene.lab.nodes:
        room = sum(place == node for place in places.values()) + scene.dice.randint(0, 2)
        scene.run("crm_attribute", "-N", node, "--utilization", "-n", "memory", "-v", room)
    for vm in places:
        scene.run("crm_resource", "-r", vm, "--utilization", "-p", "memory", "-v", "1")
    scene.run("crm_attribute", "-n", "placement-strategy", "-v", "utilization")


def threshold(scene: Scene, places: Places) -> None:
    """A VM has failed once on other nodes, and must not do so again."""
    vm = scene.victim(places)
    scene.run("crm_resource", "-r", vm, "--meta", "-p", "migration-threshold", "-v", "1")
    for node in scene.dice.sample(scene.survivors, scene.dice.randint(1, 2)):
        count = ("attrd_updater", "-n", f"fail-count-{vm}#monitor_{1000 * MONITOR_S}", "-N", node)
        scene.run(*count, "-U", "1")
        scene.undo.callback(scene.run, *count, "-D")


def standby(scene: Scene, _places: Places) -> None:
    scene.run("crm_standby", "-N", scene.dice.choice(scene.survivors), "-v", "on")


def memory(scene: Scene, _places: Places) -> None:
    """Each survivor has memory for no further guest, or for one. The nodes share a kernel, so each
    gets a /proc/meminfo of its own, which its libvirtd reads."""
    for node in scene.survivors:
        free = round((scene.dice.choice((0, 0, 1)) + 0.5) * MEMORY_MIB * 1024)
        sizes = {"MemTotal": 2**20, "MemFree": free, "MemAvailable": free}
        sizes |= {"Buffers": 0, "Cached": 0}
        text = "".join(f"{name}: {kib} kB\n" for name, kib in sizes.items())
        mount = "cat >/run/meminfo && mount --bind /run/meminfo /proc/meminfo"
        scene.lab.run(node, "sh", "-c", mount, stdin=text)
        scene.undo.callback(scene.lab.run, node, "umount", "--lazy", "/proc/meminfo")


def uncovered(scene: Scene, _places: Places) -> None:
    """The fence device does not cover the node."""
    others = " ".join(scene.survivors)
    scene.run("crm_resource", "-r", "fencing", "-p", "pcmk_host_list", "-v", others)


def incomplete_level(scene: Scene, _places: Places) -> None:
    """The node's only fencing level needs a device that was removed."""
    level = f'<fencing-level id="t-1" index="1" target="{scene.lost[0]}" devices="pdu,fencing"/>'
    scene.create("configuration", f"<fencing-topology>{level}</fencing-topology>")


def refusing_device(scene: Scene, _places: Places) -> None:
    """The power switch answers its monitor, but did not cut the power when somebody tried."""
    scene.lab.break_fencing()
    scene.run("stonith_admin", "--fence", scene.lost[0], check=False)


def dead_device(scene: Scene, _places: Places) -> None:
    """The power switch answers nothing, which its monitor notices."""
    scene.lab.unplug_fencing()
    scene.run("cibadmin", "--modify", "--xml-text", '<op id="fencing-monitor" interval="5s"/>')
    scene.lab.wait(scene.lab.cluster.failures, PATIENCE_S, "the monitor to fail")


def recovered_device(scene: Scene, _places: Places) -> None:
    """The fence device has failed once, and works again."""
    lab = scene.lab
    (node,) = lab.crm_mon().iterfind("./resources/resource[@id='fencing']/node")
    scene.run("crm_resource", "--fail", "--resource", "fencing", "--node", node.get("name"))
    lab.wait(lab.cluster.failures, PATIENCE_S, "the failure to be recorded")


OF_PLACEMENT: tuple[Twist, ...] = (bans, colocation, utilization, threshold, memory, standby)
OF_FENCING: tuple[Twist, ...] = (
    *(dead_device, refusing_device, recovered_device, incomplete_level, uncovered),
)


def chosen(case: int, dice: random.Random, *, fencing: bool) -> list[Twist]:
    """Up to three that decide the placement, and in every fourth case one of fencing. Each has its
    turn in twenty cases. A standby comes last: the others rely on where the VMs are."""
    some = {OF_PLACEMENT[case % len(OF_PLACEMENT)], *dice.sample(OF_PLACEMENT, dice.randint(1, 2))}
    first = [OF_FENCING[case // 4 % len(OF_FENCING)]] if fencing and case % 4 == 1 else []
    return [*first, *(twist for twist in OF_PLACEMENT if twist in some)]
