"""The lab, and a simulated cluster that is configured like it. Both are used without vmferry."""

from __future__ import annotations

import shlex
import subprocess
from contextlib import nullcontext, suppress

from backends.clusters.simulated import World
from backends.clusters.simulated.generator import generate
from backends.clusters.simulated.state import Guest, MiB, Stage
from lab import VMS, Lab
from lab.pace import DOMAINS, ENDLESS_MIB_PER_S, hurried, restarted_libvirtd
from lab.reset import ADD
from lab.system import LabError
from support.engine.copies import Log, epoch, is_copying, order_after
from support.waiting import PATIENCE_S

VM, DEPENDENT = "web2", "app1"
SOURCE, TARGET, DC = "alpha", "bravo", "charlie"
MOVE = f"crm_resource --move -r {VM} -N {TARGET}"
DESTROY = f"virsh destroy {VM}"
SLOW_COPY = f"""<op id="{VM}-migrate_to"><instance_attributes id="slow">
<nvpair id="slow-speed" name="migration_speed" value="{ENDLESS_MIB_PER_S}"/>
</instance_attributes></op>"""
FAILING_ARRIVAL = f"""<op id="{VM}-migrate_from" timeout="10s"><instance_attributes id="sick">
<nvpair id="sick-script" name="monitor_scripts" value="/bin/false"/></instance_attributes></op>"""


class RealTwin:
    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._left: set[str] = set()
        lab.wait(self._elect, PATIENCE_S, f"{DC} is the DC")
        lab.cluster.ask(*ADD, order_after(VM, DEPENDENT))
        lab.cluster.ask(*ADD, SLOW_COPY)
        self.kill, self.stop_libvirt = lab.kill, lab.stop_libvirtd

    def _elect(self) -> bool:
        """The oldest controller wins."""
        if not (self._lab.cluster.is_online() and self._lab.cluster.is_idle()):
            return False
        dc = self._lab.crm_mon().find("summary/current_dc").get("name")
        if dc != DC:
            self._lab.run(dc, "sh", "-c", "kill -KILL $(pidof pacemaker-controld)")
        return dc == DC

    def type(self, line: str) -> int:
        command = self._lab.members[SOURCE].command(*shlex.split(line))
        return subprocess.run(command, capture_output=True, timeout=PATIENCE_S).returncode

    def lose_dc(self) -> None:
        """Returns when its successor has taken up the migration."""
        self.kill(DC)
        log = Log(self._lab)
        self._lab.wait(lambda: log.find("Initiating migrate_to"), PATIENCE_S, "the new DC acts")

    def leave(self, node: str) -> None:
        """Stop Pacemaker and Corosync on the node. Pacemaker waits for the end of the copy."""
        lab, leaving = self._lab, f"nodes/node[@name='{node}'][@shutdown='true']"
        lab.run(node, "sh", "-c", "kill $(cat /run/pacemakerd.pid)")
        lab.wait(lambda: lab.crm_mon().findall(leaving), PATIENCE_S, "the shutdown")
        with hurried(lab):
            lab.wait(
                lambda: not lab.run(node, "pidof", "pacemakerd", check=False).strip(),
                PATIENCE_S,
                "the end of Pacemaker",
            )
        lab.run(node, "sh", "-c", "kill $(pidof corosync)")
        self._left.add(node)

    def end_guest(self) -> None:
        with restarted_libvirtd(self._lab, SOURCE):
            self.type(DESTROY)
            self.rest(hurry=False)

    def epoch(self) -> int:
        return epoch(self._lab)

    def add_dependent(self, vm: str) -> None:
        self._lab.cluster.ask(*ADD, order_after(VM, vm))

    def spoil_arrival(self) -> None:
        self._lab.cluster.ask(*ADD, FAILING_ARRIVAL)

    def begin_copy(self) -> None:
        lab = self._lab
        self.type(MOVE)
        lab.wait(lambda: is_copying(lab, VM) or lab.cluster.failures(), PATIENCE_S, "the copy")

    def rest(self, *, hurry: bool = True) -> None:
        with hurried(self._lab) if hurry else nullcontext():
            self._lab.wait(self._is_at_rest, PATIENCE_S, "the cluster at rest")

    def _is_at_rest(self) -> bool:
        """Blocked actions may remain."""
        cluster = self._lab.cluster
        with suppress(LabError):
            version, status = cluster.ask("cibadmin", "-Q", "--no-children"), cluster.crm_mon()
            active = status.iterfind("nodes/node[@online='true']")
            dc = status.find("summary/current_dc").get("name")
            return (
                {node.get("name") for node in active} == self.powered() - self._left
                and not cluster.pending()
                and "S_IDLE" in cluster.ask("crmadmin", "--status", dc)
                and cluster.ask("cibadmin", "-Q", "--no-children") == version
            )
        return False

    def powered(self) -> set[str]:
        return {name for name, node in self._lab.members.items() if node.init_pid}

    def guests(self) -> dict[str, tuple[str, int]]:
        """Of those that run: where, and in which boot."""
        lab = self._lab
        listed = {n: lab.run(n, "pgrep", "-af", "guest=", check=False) for n in self.powered()}
        places = {
            vm: " and ".join(sorted(node for node in listed if f"guest={domain}," in listed[node]))
            for vm, domain in DOMAINS.items()
        }
        said = lab.consoles.wait_all({vm: lab.consoles.last(vm) for vm in places if places[vm]})
        return {vm: (places[vm], guest.boots) for vm, guest in said.items()}

    def is_blocked(self) -> bool:
        found = self._lab.crm_mon().find(f"resources/resource[@id='{VM}']")
        return found.get("blocked") == found.get("failed") == "true"

    def counts_as_stopped(self) -> bool:
        return self._lab.crm_mon().find(f"resources/resource[@id='{VM}']").get("role") == "Stopped"


class SimulatedTwin:
    def __init__(self) -> None:
        state = generate(3, 0, 1, 1_800_000_000.0)
        state.hosts = {name: state.hosts[name] for name in (DC, SOURCE, TARGET)}
        for vm in VMS:
            state.guests[vm.name] = Guest(
                *(vm.name, vm.domain_name, 1, 128 * MiB, 1.0, vm.dirty_mib_per_s * MiB, 90 * MiB),
                allow_migrate=vm.live,
                companions=(f"{vm.group}-ip",) * bool(vm.group),
                after=(VM,) * (vm.name == DEPENDENT),
                preferences={vm.node: 50},
                host=vm.node,
            )
        self._world, self._state = World(state), state
        self.kill, self.stop_libvirt = self._world.kill, self._world.stop_libvirt

    def leave(self, node: str) -> None:
        self._world.stop_pacemaker(node)

    def type(self, line: str) -> int:
        return self._world.execute(shlex.split(line), SOURCE).exit_status

    def lose_dc(self) -> None:
        self.kill(DC)

    def end_guest(self) -> None:
        self.type(DESTROY)

    def epoch(self) -> int:
        return self._state.version.epoch

    def add_dependent(self, vm: str) -> None:
        self._state.guests[vm].after = (VM,)

    def spoil_arrival(self) -> None:
        self._world.fail_next_migration(VM, "migrate_from")

    def begin_copy(self) -> None:
        guest = self._state.guests[VM]
        guest.migration_speed_bytes_per_s = ENDLESS_MIB_PER_S * MiB
        self.type(MOVE)
        self._world.advance(3)
        assert guest.activity.stage is Stage.MIGRATE_TO

    def rest(self, *, hurry: bool = True) -> None:
        if hurry:
            self._state.guests[VM].migration_speed_bytes_per_s = None
        self._world.live_through(iter([PATIENCE_S]))

    def powered(self) -> set[str]:
        return {name for name, host in self._state.hosts.items() if host.alive}

    def guests(self) -> dict[str, tuple[str, int]]:
        return {
            guest.id: (" and ".join(nodes), guest.boots)
            for guest in self._state.guests.values()
            if (nodes := sorted(self.powered().intersection(guest.runs_on)))
        }

    def is_blocked(self) -> bool:
        return self._state.guests[VM].blocked

    def counts_as_stopped(self) -> bool:
        return self._state.guests[VM].host is None
