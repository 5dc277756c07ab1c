"""What may happen to vmferry, to the cluster, or by a colleague while an operation runs."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from itertools import takewhile
from typing import TYPE_CHECKING

from backends.clusters.simulated.state import MiB, Stage
from backends.model.replace import replace
from simulation.clusters import DISKS, NAMES, split_replicas
from simulation.obstacles import ORDERS, VMFERRY
from simulation.witness import copying

if TYPE_CHECKING:
    from simulation.trial import Trial

BACK_AFTER_S = 60.0
_NODES = ("alpha", "bravo", "charlie", "delta")
_NODE_ROLES = ("source", "target", "dc", "third")
_MOVE_OTHER = "crm_resource --move -r {other} -N {target}"


class Moment(Enum):
    PLANNED = auto()
    """vmferry has shown its plan."""
    SENDING = auto()
    SENT = auto()
    """A command has taken effect, and its answer is on the way."""
    WAITING = auto()


class Query(StrEnum):
    """The commands of an operation that only read. The CIB comes from the watch instead."""

    SCHEDULER = "crm_simulate"
    PROBES = "sh"


class Blame(Enum):
    """For which harm the disturbance answers, and not vmferry."""

    NOTHING = auto()
    ITS_OWN = auto()
    """For the harm that it adds, unless a guard of vmferry's own migrations could prevent it."""
    IF_FOREIGN = auto()
    """Likewise, but not if vmferry has begun the migration: then it has to protect it."""


@dataclass(frozen=True)
class Disturbance:
    strike: Callable[[Trial], object]
    blame: Blame = Blame.NOTHING
    fits: Callable[[Trial, Moment], object] = lambda _, moment: moment is not Moment.SENDING
    touches: str = ""
    """The VMs and nodes that it gets in the way of: fields of `Roles`, `{dc}`, or `{copied}` for
    the VM of the first copy. It excuses a failure only if the goal depends on one of them."""
    spares_others: bool = False
    """Whether an evacuation still has to move the VMs that it does not touch."""
    shares_moment: bool = False
    """Whether the next disturbance of a case may come at the same moment."""
    aim: str | None = None
    """The VM or node at which it is aimed. It fits only while the operation exposes that."""


def _always(_trial: Trial, _moment: Moment) -> bool:
    return True


def in_a_copy(trial: Trial, moment: Moment) -> bool:
    return moment is Moment.WAITING and bool(copying(trial.state))


def _at(when: Moment) -> Callable[[Trial, Moment], bool]:
    return lambda _, moment: moment is when


def _in_copy_of_other(trial: Trial, moment: Moment) -> bool:
    other = trial.state.guests[trial.roles.other]
    is_own = other.id in trial.referee.own_migrations
    return moment is Moment.WAITING and is_own and other in copying(trial.state)


def _query_fails(query: Query) -> Disturbance:
    return Disturbance(lambda trial: trial.failing_queries.add(query), shares_moment=True)


def _lost(when: Moment) -> Disturbance:
    """Lose one command or its answer. That concerns no VM, since vmferry can try again."""
    return Disturbance(lambda t: t.lose_connection(), fits=_at(when))


def _fail(task: str) -> Disturbance:
    def strike(trial: Trial) -> None:
        guest = copying(trial.state)[0]
        if task == "migrate_to":
            trial.world.execute(("virsh", "domjobabort", guest.domain))
        else:
            trial.world.fail_next_migration(guest.id, task)

    return Disturbance(strike, Blame.IF_FOREIGN, in_a_copy, "{copied}")


def _stall(trial: Trial) -> None:
    guest = copying(trial.state)[0]
    link = trial.state.hosts[guest.host]
    before, link.bandwidth_bytes_per_s = link.bandwidth_bytes_per_s, MiB / 8
    copy = guest.activity

    def restore() -> None:
        if copy is guest.activity or copy is guest.orphaned_copy:
            trial.referee.troubled_at[guest.id] = trial.state.now
            asyncio.get_running_loop().call_later(1, restore)
        else:
            link.bandwidth_bytes_per_s = max(before, link.bandwidth_bytes_per_s)

    restore()


def _node(trial: Trial, role: str) -> str:
    """Return the node that has this role, or this name."""
    return (trial.state.dc or "alpha") if role == "dc" else getattr(trial.roles, role, role)


def _mention(role: str) -> str:
    return f"{{{role}}}" if role in _NODE_ROLES else role


def _dies(role: str) -> Disturbance:
    def strike(trial: Trial) -> None:
        node = _node(trial, role)
        if node == trial.state.dc:  # Its successor asks for the running copies again, which fails.
            trial.obstacles.add(guest.id for guest in copying(trial.state))
        trial.world.kill(node)
        asyncio.get_running_loop().call_later(BACK_AFTER_S, trial.boot, node)

    def fits(trial: Trial, moment: Moment) -> bool:
        earlier = takewhile(lambda each: each != role, _NODE_ROLES)
        is_new = all(_node(trial, role) != _node(trial, each) for each in earlier)
        return moment is not Moment.SENDING and is_new

    return Disturbance(strike, Blame.ITS_OWN, fits, _mention(role))


def _silent(role: str) -> Disturbance:
    def strike(trial: Trial) -> None:
        node = _node(trial, role)
        trial.world.stop_libvirt(node)
        asyncio.get_running_loop().call_later(BACK_AFTER_S, trial.world.start_libvirt, node)

    return Disturbance(strike, Blame.ITS_OWN, touches=_mention(role))


def _leaves(role: str) -> Disturbance:
    """Stop Pacemaker on a node. A guest in maintenance mode keeps running there."""

    def strike(trial: Trial) -> None:
        node, world = _node(trial, role), trial.world
        world.stop_pacemaker(node)
        loop = asyncio.get_running_loop()
        loop.call_later(BACK_AFTER_S, trial.bring_back, node, world.start_pacemaker)

    return Disturbance(strike, Blame.ITS_OWN, touches=_mention(role))


def _reboots(node: str) -> Disturbance:
    """Reboot a node in good order. The guests that Pacemaker leaves there end with it."""

    def strike(trial: Trial) -> None:
        _leaves(node).strike(trial)
        host = trial.state.hosts[node]
        host.is_rebooting = host.shutting_down

    return Disturbance(strike, Blame.ITS_OWN, touches=node)


def _stop_services(trial: Trial) -> None:
    """Stop Pacemaker on the source and then libvirt, as for an upgrade. Neither shows a guest."""
    node, loop = trial.roles.source, asyncio.get_running_loop()
    host = trial.state.hosts[node]
    loop.call_later(BACK_AFTER_S - 1, trial.world.start_libvirt, node)
    _leaves("source").strike(trial)
    latest = trial.state.now + BACK_AFTER_S / 2

    def stop_libvirt() -> None:
        if not host.online:
            trial.world.stop_libvirt(node)
        elif trial.state.now < latest:
            loop.call_later(0.25, stop_libvirt)

    stop_libvirt()


def _time_out(trial: Trial) -> None:
    trial.world.time_out_migration(copying(trial.state)[0].id)


def _find_last_node(trial: Trial) -> str:
    return trial.witness.last_nodes.get(trial.roles.vm, trial.roles.source)


def _split(trial: Trial) -> None:
    """Leave the newest data only where the guest runs, or where it ran last."""
    newest = _find_last_node(trial)
    if trial.operation.is_on_drbd and trial.state.hosts[newest].alive and not trial.witness.stale:
        split_replicas(trial.state)
        trial.witness.stale |= {(trial.roles.vm, n) for n in trial.state.hosts if n != newest}


def _lure(trial: Trial) -> None:
    """Only the constraint of a move still keeps the VM from a stale replica."""
    vm = trial.state.all_guests[trial.roles.vm]
    _split(trial)
    others = [node for node in trial.state.hosts if node != _find_last_node(trial)]
    with trial.colleague_edits():
        vm.preferences = {**vm.preferences, others[-1]: vm.preferences.get(others[-1], 0) + 500}
        trial.state.touch(vm)
        trial.state.configured()


def _add_order(trial: Trial) -> None:
    other = trial.state.guests[trial.roles.other]
    if trial.roles.vm not in trial.state.guests:
        return  # Pacemaker accepts no order for a guest without a resource.
    with trial.colleague_edits():
        other.after = (trial.roles.vm,)
        trial.state.touch(other)
        trial.state.configured()


def _take_snapshot(trial: Trial) -> None:
    boot = trial.witness.boots[trial.roles.vm]
    if boot is not None and trial.operation.is_on_drbd:
        trial.witness.overlays.add((trial.roles.vm, boot))


def _backs_up(vm: str) -> Disturbance:
    def fits(trial: Trial, moment: Moment) -> bool:
        guest = trial.state.all_guests[trial.fill(vm)]
        waits = guest.activity is not None and guest.activity.stage is Stage.WAITING
        is_idle = (guest.activity is None or waits) and guest.orphaned_copy is None
        return moment is not Moment.SENDING and is_idle and bool(guest.runs_on)

    def set_job(trial: Trial, job: str | None) -> None:
        guest = trial.state.all_guests[trial.fill(vm)]
        guest.job = job
        trial.state.touch(guest)

    def strike(trial: Trial) -> None:
        set_job(trial, "Backup")
        asyncio.get_running_loop().call_later(BACK_AFTER_S, set_job, trial, None)

    return Disturbance(strike, Blame.ITS_OWN, fits, vm, spares_others=True)


def _interrupt_twice(trial: Trial) -> None:
    trial.interrupt()
    asyncio.get_running_loop().call_later(0.5, trial.interrupt)


def _hesitate(trial: Trial) -> None:
    trial.is_hesitating = True


def _type(line: str) -> Callable[[Trial], None]:
    return lambda trial: trial.type_by_hand(line)


def _by_hand(line: str, touches: str) -> Disturbance:
    return Disturbance(_type(line), Blame.ITS_OWN, _always, touches)


def _guest_ends(vm: str) -> Disturbance:
    return Disturbance(_type(f"virsh destroy {vm}"), Blame.ITS_OWN, touches=vm)


def _stops(vm: str) -> Disturbance:
    def strike(trial: Trial) -> None:
        trial.type_by_hand(f"crm_resource -r {vm} -m -p target-role -v Stopped")
        trial.referee.expect_stop(trial.fill(vm))

    return Disturbance(strike, Blame.ITS_OWN, _always, vm)


def _sends_away(vm: str, line: str) -> Disturbance:
    """`line` may name the node where the VM is as `{here}`, and another one as `{there}`."""

    def strike(trial: Trial) -> None:
        here, roles = trial.witness.last_nodes[vm], trial.roles
        there = next(each for each in (roles.third, roles.target, roles.source) if each != here)
        typed = trial.fill(line, here=here, there=there)
        (trial.type_by_hand if line.startswith("crm_") else trial.type_beside)(typed)

    return Disturbance(
        strike, Blame.ITS_OWN if line.startswith("crm_") else Blame.NOTHING, touches=vm
    )


def _stop_storage(trial: Trial) -> None:
    trial.type_by_hand(f"crm_resource -r {DISKS} -m -p target-role -v Stopped")
    for guest in trial.state.guests.values():
        if DISKS in guest.needs:
            trial.referee.expect_stop(guest.id)


def _overtaken(trial: Trial) -> None:
    """A colleague's copy is well under way when the answer comes."""
    trial.type_by_hand(_MOVE_OTHER)
    trial.answer_after_s = 2.5


def _by_vmferry(line: str, touches: str) -> Disturbance:
    return Disturbance(lambda trial: trial.type_beside(line), touches=touches)


DISTURBANCES = {
    "killed": Disturbance(lambda trial: trial.kill(trial.operator), fits=_always),
    "killed-for-good": Disturbance(lambda trial: trial.kill(trial.colleague), fits=_always),
    "ctrl-c": Disturbance(lambda trial: trial.interrupt(), touches=VMFERRY),
    "ctrl-c-twice": Disturbance(_interrupt_twice, touches=VMFERRY),
    "operator-hesitates": Disturbance(_hesitate, fits=_at(Moment.PLANNED), shares_moment=True),
    "command-lost": _lost(Moment.SENDING),
    "answer-lost": _lost(Moment.SENT),
    "command-fails": Disturbance(
        lambda trial: trial.fail_command(), fits=_at(Moment.SENDING), touches=VMFERRY
    ),
    "scheduler-fails": _query_fails(Query.SCHEDULER),
    "probes-fail": _query_fails(Query.PROBES),
    "other-copy-fails": Disturbance(
        _type("virsh domjobabort {other}"), fits=_in_copy_of_other, touches="{other}"
    ),
    "copy-fails": _fail("migrate_to"),
    "arrival-fails": _fail("migrate_from"),
    "copy-stalls": Disturbance(_stall, Blame.IF_FOREIGN, in_a_copy, "{copied}"),
    "copy-times-out": Disturbance(_time_out, Blame.IF_FOREIGN, in_a_copy, "{copied}"),
    "guest-off": _guest_ends("{vm}"),
    "other-guest-off": _guest_ends("{other}"),
    "source-dies": _dies("source"),
    "target-dies": _dies("target"),
    "dc-dies": _dies("dc"),
    "third-dies": _dies("third"),
    "source-leaves": _leaves("source"),
    "target-leaves": _leaves("target"),
    "source-stops-services": Disturbance(_stop_services, Blame.ITS_OWN, touches="{source}"),
    "source-silent": _silent("source"),
    "target-silent": _silent("target"),
    "replica-stale": Disturbance(_split, Blame.ITS_OWN, touches="{vm}"),
    "replica-lures": Disturbance(_lure, Blame.ITS_OWN, touches="{vm}"),
    "snapshot-taken": Disturbance(_take_snapshot, Blame.ITS_OWN, _at(Moment.PLANNED)),
    "backup-begins": _backs_up("{vm}"),
    "hand-adds-order": Disturbance(_add_order, Blame.ITS_OWN, _at(Moment.PLANNED), ORDERS),
    "hand-brings-other": _by_hand("crm_resource --move -r {other} -N {source}", "{other}"),
    "hand-stops-other": _stops("{other}"),
    "hand-moves-it": _by_hand("crm_resource --move -r {vm} -N {third}", "{vm}"),
    "hand-bans-it": _by_hand("crm_resource --ban -r {vm} -N {target}", "{vm}"),
    "hand-edits-it": _by_hand("crm_resource -r {vm} -m -p allow-migrate -v false", "{vm}"),
    "hand-moves-other": _by_hand(_MOVE_OTHER, "{other}"),
    "hand-overtakes": Disturbance(_overtaken, Blame.ITS_OWN, _at(Moment.SENT), "{other}"),
    "hand-edits-other": _by_hand("crm_resource -r {other} -m -p maintenance -v true", "{other}"),
    "hand-standby": _by_hand("crm_standby -N {target} -v on", "{target}"),
    "vmferry-moves-it": _by_vmferry("migrate {vm} {third}", "{vm}"),
    "vmferry-aborts-it": _by_vmferry("abort {vm}", "{vm}"),
    "vmferry-clears-it": _by_vmferry("clear {vm}", "{vm}"),
    "vmferry-moves-other": _by_vmferry("migrate {other} {target}", "{other}"),
}


def _aim_at_node(node: str) -> dict[str, Disturbance]:
    return {
        "hand-standby": _by_hand(f"crm_standby -N {node} -v on", node),
        "vmferry-evacuates": _by_vmferry(f"evacuate {node}", node),
        "node-reboots": _reboots(node),
        "node-leaves": _leaves(node),
        "node-silent": _silent(node),
        "node-dies": _dies(node),
    }


def _aim_at_vm(vm: str) -> dict[str, Disturbance]:
    return {
        "guest-off": _guest_ends(vm),
        "backup-begins": _backs_up(vm),
        "hand-moves": _sends_away(vm, f"crm_resource --move -r {vm} -N {{there}}"),
        "hand-bans": _sends_away(vm, f"crm_resource --ban -r {vm} -N {{here}}"),
        "hand-stops": _stops(vm),
        "hand-edits": _by_hand(f"crm_resource -r {vm} -m -p allow-migrate -v false", vm),
        "hand-maintenance": _by_hand(f"crm_resource -r {vm} -m -p maintenance -v true", vm),
        "vmferry-moves": _sends_away(vm, f"migrate {vm} {{there}}"),
        "vmferry-aborts": _by_vmferry(f"abort {vm}", vm),
        "vmferry-clears": _by_vmferry(f"clear {vm}", vm),
    }


def _list_aimed() -> Iterator[tuple[str, Disturbance]]:
    for aims, make in ((_NODES, _aim_at_node), (NAMES, _aim_at_vm)):
        for aim in aims:
            yield from (
                (f"{name}:{aim}", replace(each, aim=aim)) for name, each in make(aim).items()
            )
    stop = Disturbance(_stop_storage, Blame.ITS_OWN, _always, " ".join(NAMES), aim=DISKS)
    yield f"hand-stops:{DISKS}", stop


AIMED = dict(_list_aimed())
"""Each act and each mishap again, for each node and VM: `hand-standby:charlie`."""
