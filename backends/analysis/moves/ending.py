"""The last sentence after a migration has failed or was aborted: where the guest runs. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from backends.analysis.moves.exclusions import Exclusion, why_cannot_keep
from backends.analysis.states import Presence, locate_guest, presence, silent_nodes, state_text
from backends.model.cluster import VM, Cluster, VMState
from backends.model.text import all_of

_MOST_TOLD = 3
_CRASH = "a fault that QEMU has with auto-converge when the target is lost"


class BrokenMove(Struct, frozen=True):
    """A migration that did not end as planned."""

    vm: str
    source: str | None
    has_failed: bool = False
    """Whether Pacemaker has recorded a failure of `migrate_to` or `migrate_from`."""
    was_aborted: bool = False
    was_restarted: bool = False
    was_unharmed: bool = False
    """Whether its guest was seen to run throughout."""
    exclusion: Exclusion | None = None
    """What has happened to its target."""
    has_crashed: bool = False
    """Whether its QEMU has crashed when the migration's connections were closed."""


def describe_ending(cluster: Cluster, moves: Sequence[BrokenMove]) -> str | None:
    """Return a text such as `Aborted. web1 is still running on alpha.`; `None` without moves.
    It begins with what has happened to the targets."""
    sentences = [_describe_guest(cluster, move) for move in moves[:_MOST_TOLD]]
    if crashed := [move.vm for move in moves if move.has_crashed]:
        sentences.insert(0, f"{all_of(crashed)} crashed, because of {_CRASH}.")
    if len(moves) > _MOST_TOLD:
        sentences.append("`vmferry status` shows the others.")
    if any(move.has_failed and not move.was_aborted for move in moves):
        sentences.insert(0, "Migration failed.")
    elif any(move.was_aborted for move in moves):
        sentences.insert(0, "Aborted.")
    exclusions = filter(None, (move.exclusion for move in moves))
    causes = dict.fromkeys(f"{describe_exclusion(cluster, each)}." for each in exclusions)
    return " ".join((*[*causes][:_MOST_TOLD], *sentences)) or None


def describe_exclusion(cluster: Cluster, exclusion: Exclusion) -> str:
    """Say what has happened to a target, in the past tense unless it still holds."""
    vm = cluster.vm(exclusion.vm)
    is_known = vm is not None and cluster.stale_pacemaker() is None
    present = why_cannot_keep(cluster, vm, exclusion.node) if vm and is_known else None
    return exclusion.describe(is_past=present != exclusion)


def _describe_guest(cluster: Cluster, move: BrokenMove) -> str:
    """Say where the guest is. It counts as running only if Pacemaker and libvirt both answer."""
    name, vm = move.vm, cluster.vm(move.vm)
    unknown = f"It is not known whether {name} is running."
    if cluster.stale_pacemaker() is not None:
        return unknown
    if vm is None:
        return f"{name} is no longer in the configuration."
    guest, nodes = presence(cluster, vm), locate_guest(vm)
    if guest in (Presence.OFF, Presence.DOWN):
        return f"{name} is not running."
    if guest is Presence.LOST:
        return f"{name} was on {vm.node}, which has been lost."
    if guest is Presence.TWICE:
        return f"{name} is active on both {all_of(nodes)}."
    if (migration := cluster.migration(name)) is not None:
        return f"{name} is being migrated from {migration.source}."
    if len(nodes) != 1 or guest in (Presence.MISSING, Presence.UNKNOWN):
        return unknown
    if nodes[0] in silent_nodes(cluster):
        return f"{name} was last seen on {nodes[0]}, where libvirt is not responding."
    if guest is not Presence.RUNS:
        return f"{name} {state_text(vm)} on {nodes[0]}."
    return f"{name} {_describe_run(move, nodes[0])}{_describe_hindrance(vm)}."


def _describe_run(move: BrokenMove, node: str) -> str:
    if move.was_restarted:
        return f"was restarted, and is now running on {node}"
    if move.was_unharmed and node == move.source:
        return f"is still running on {node}"
    return f"is running on {node}"


def _describe_hindrance(vm: VM) -> str:
    """Return a clause if Pacemaker would not recover the guest now."""
    if vm.maintenance:
        return ", in maintenance mode"
    return ", but is blocked" if vm.state is VMState.BLOCKED else ""
