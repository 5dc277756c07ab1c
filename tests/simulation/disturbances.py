"""What may happen to vmferry, to the cluster, or by a colleague while an operation runs."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING

from backends.clusters.simulated.state import MiB
from simulation.clusters import split_replicas
from simulation.witness import copying

if TYPE_CHECKING:
    from simulation.trial import Trial

BACK_AFTER_S = 60.0
_NODE_ROLES = ("source", "target", "dc", "third")
_MOVE_OTHER = "crm_resource --move -r {other} -N {target}"


class Moment(Enum):
    PLANNED = auto()
    """vmferry has shown its plan."""
    SENDING = auto()
    SENT = auto()
    """A command has taken effect, and its answer is on the way."""
    WAITING = auto()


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
    about: str | None = None
    """The only VM that it concerns. An operation that does not involve this VM must not fail."""


def _always(_trial: Trial, _moment: Moment) -> bool:
    return True


def _in_a_copy(trial: Trial, moment: Moment) -> bool:
    return moment is Moment.WAITING and bool(copying(trial.state))


def _lost(when: Moment) -> Disturbance:
    """Lose one command or its answer. That concerns no VM, since vmferry can try again."""
    return Disturbance(lambda t: t.lose_connection(), fits=lambda _, m: m is when, about="")


def _fail(task: str) -> Disturbance:
    def strike(trial: Trial) -> None:
        guest = copying(trial.state)[0]
        if task == "migrate_to":
            trial.world.execute(("virsh", "domjobabort", guest.domain))
        else:
            trial.world.fail_next_migration(guest.id, task)

    return Disturbance(strike, Blame.IF_FOREIGN, _in_a_copy)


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
    return (trial.state.dc or "alpha") if role == "dc" else getattr(trial.roles, role)


def _dies(role: str) -> Disturbance:
    def strike(trial: Trial) -> None:
        node = _node(trial, role)
        trial.world.kill(node)
        asyncio.get_running_loop().call_later(BACK_AFTER_S, trial.boot, node)

    def fits(trial: Trial, moment: Moment) -> bool:
        earlier = _NODE_ROLES[: _NODE_ROLES.index(role)]
        is_new = all(_node(trial, role) != _node(trial, each) for each in earlier)
        return moment is not Moment.SENDING and is_new

    return Disturbance(strike, Blame.ITS_OWN, fits)


def _silent(role: str) -> Disturbance:
    def strike(trial: Trial) -> None:
        node = _node(trial, role)
        trial.world.stop_libvirt(node)
        asyncio.get_running_loop().call_later(BACK_AFTER_S, trial.world.start_libvirt, node)

    return Disturbance(strike, Blame.ITS_OWN)


def _leaves(role: str) -> Disturbance:
    """Stop Pacemaker on a node. A guest in maintenance mode keeps running there."""

    def strike(trial: Trial) -> None:
        node, world = _node(trial, role), trial.world
        world.stop_pacemaker(node)
        loop = asyncio.get_running_loop()
        loop.call_later(BACK_AFTER_S, trial.bring_back, node, world.start_pacemaker)

    return Disturbance(strike, Blame.ITS_OWN)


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


def _split(trial: Trial) -> None:
    vm = trial.state.all_guests[trial.roles.vm]
    if vm.host and trial.state.hosts[vm.host].alive and not trial.witness.stale:
        split_replicas(trial.state)
        trial.witness.stale |= {(vm.id, node) for node in trial.state.hosts if node != vm.host}


def _lure(trial: Trial) -> None:
    """Only the constraint of a move still keeps the VM from a stale replica."""
    vm = trial.state.all_guests[trial.roles.vm]
    _split(trial)
    with trial.colleague_edits():
        vm.preferences = {[node for node in trial.state.hosts if node != vm.host][-1]: 500}
        trial.state.touch(vm)
        trial.state.configured()


def _by_hand(line: str, about: str | None = None) -> Disturbance:
    return Disturbance(lambda trial: trial.type_by_hand(line), Blame.ITS_OWN, _always, about)


def _destroy(trial: Trial) -> None:
    trial.type_by_hand("virsh destroy {vm}")


def _overtaken(trial: Trial) -> None:
    """A colleague's copy is well under way when the answer comes."""
    trial.type_by_hand(_MOVE_OTHER)
    trial.answer_after_s = 2.5


def _by_vmferry(line: str, about: str) -> Disturbance:
    return Disturbance(lambda trial: trial.start(trial.colleague, line), about=about)


DISTURBANCES = {
    "killed": Disturbance(lambda trial: trial.kill(trial.operator), fits=_always),
    "killed-for-good": Disturbance(lambda trial: trial.kill(trial.colleague), fits=_always),
    "ctrl-c": Disturbance(lambda trial: trial.interrupt(trial.colleague)),
    "command-lost": _lost(Moment.SENDING),
    "answer-lost": _lost(Moment.SENT),
    "copy-fails": _fail("migrate_to"),
    "arrival-fails": _fail("migrate_from"),
    "copy-stalls": Disturbance(_stall, Blame.IF_FOREIGN, _in_a_copy),
    "copy-times-out": Disturbance(_time_out, Blame.IF_FOREIGN, _in_a_copy),
    "guest-off": Disturbance(_destroy, Blame.ITS_OWN),
    "source-dies": _dies("source"),
    "target-dies": _dies("target"),
    "dc-dies": _dies("dc"),
    "third-dies": _dies("third"),
    "source-leaves": _leaves("source"),
    "target-leaves": _leaves("target"),
    "source-stops-services": Disturbance(_stop_services, Blame.ITS_OWN),
    "source-silent": _silent("source"),
    "target-silent": _silent("target"),
    "replica-stale": Disturbance(_split, Blame.ITS_OWN),
    "replica-lures": Disturbance(_lure, Blame.ITS_OWN),
    "hand-moves-it": _by_hand("crm_resource --move -r {vm} -N {third}", "{vm}"),
    "hand-bans-it": _by_hand("crm_resource --ban -r {vm} -N {target}", "{vm}"),
    "hand-edits-it": _by_hand("crm_resource -r {vm} -m -p allow-migrate -v false", "{vm}"),
    "hand-moves-other": _by_hand(_MOVE_OTHER, "{other}"),
    "hand-overtakes": Disturbance(
        _overtaken, Blame.ITS_OWN, lambda _, m: m is Moment.SENT, "{other}"
    ),
    "hand-edits-other": _by_hand("crm_resource -r {other} -m -p maintenance -v true", "{other}"),
    "hand-standby": _by_hand("crm_standby -N {target} -v on"),
    "vmferry-moves-it": _by_vmferry("migrate {vm} {third}", "{vm}"),
    "vmferry-aborts-it": _by_vmferry("abort {vm}", "{vm}"),
    "vmferry-clears-it": _by_vmferry("clear {vm}", "{vm}"),
    "vmferry-moves-other": _by_vmferry("migrate {other} {target}", "{other}"),
}
