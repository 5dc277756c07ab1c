"""Advice for DRBD, as each release and each state needs it. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping

from backends.doctor.checks.storage.drbd_clones import Clone
from backends.doctor.checks.storage.drbd_config import View
from backends.doctor.checks.storage.drbd_status import Peer
from backends.doctor.checks.storage.fixes import probe_again
from backends.doctor.resources import Resource
from backends.model.commands.resource_commands import set_meta
from backends.model.findings import Fix

TWO_PRIMARIES = Fix(
    ("# only with working fencing, and if no node mounts a non-cluster file system from it",)
)


def allow_two_primaries(view: View) -> tuple[Fix, ...]:
    name = shlex.quote(view.resource.name)
    if view.by_linstor:
        words = "linstor resource-definition drbd-options --allow-two-primaries yes --protocol C"
        return TWO_PRIMARIES, Fix((f"{words} {name}",))
    if view.series == "8.3":
        lines = ("protocol C;", "net {", "    allow-two-primaries;", "}")
    else:
        lines = ("net {", "    protocol C;", "    allow-two-primaries yes;", "}")
    file = view.configured
    is_written = file and file.two_primaries and file.protocol == "C"
    return TWO_PRIMARIES, *_adjust(view, () if is_written else lines)


def promote_two(clone: Clone, views: Collection[View]) -> tuple[Fix, ...]:
    """The agent looks for allow-two-primaries in DRBD's files, whatever is in force."""
    unwritten = [each for each in views if each.lacks_two_primaries_in_file]
    first = "# first allow two primaries in DRBD's file on every node, or DRBD stops on all of them"
    return (
        *(allow_two_primaries(unwritten[0]) if unwritten else (TWO_PRIMARIES,)),
        Fix((first,)),
        *(limit_to_pair(clone) if clone.needs_clone_max else ()),
        _set_meta(clone.id, "promoted-max", "2"),
    )


def promote_one(clone: Clone) -> tuple[Fix, ...]:
    price = "# Pacemaker then keeps one primary, and restarts the guests of the other nodes"
    return Fix((price,)), _set_meta(clone.id, "promoted-max", "1")


def limit_to_pair(clone: Clone) -> tuple[Fix, ...]:
    return (_set_meta(clone.id, "clone-max", "2"),)


def forbid_migration(vms: Collection[str]) -> tuple[Fix, ...]:
    return tuple(_set_meta(vm, "allow-migrate", "false") for vm in vms)


def _set_meta(resource: str, name: str, value: str) -> Fix:
    return Fix((str(set_meta(resource, name, value)),))


def enable_fencing(view: View) -> tuple[Fix, ...]:
    name = shlex.quote(view.resource.name)
    if view.by_linstor:
        words = "linstor resource-definition drbd-options --quorum majority --on-no-quorum io-error"
        price = "# only with three nodes or more: without a majority, the guests get I/O errors"
        return (Fix((price, f"{words} {name}")),)
    new = view.series == "9"
    suffix = ".9.sh" if new else ".sh"
    lines = (
        f"{'net' if new else 'disk'} {{",
        "    fencing resource-and-stonith;",
        "}",
        "handlers {",
        f'    fence-peer "/usr/lib/drbd/crm-fence-peer{suffix}";',
        f"    {'unfence-peer' if new else 'after-resync-target'}"
        f' "/usr/lib/drbd/crm-unfence-peer{suffix}";',
        "}",
    )
    price = "# only with working fencing: if the link fails, I/O freezes until the peer is shut out"
    is_written = view.configured and view.configured.fencing != "dont-care"
    return Fix((price,)), *_adjust(view, () if is_written else lines)


def _adjust(view: View, lines: tuple[str, ...]) -> tuple[Fix, ...]:
    """Without lines, the file is right already and was never applied."""
    adjust = Fix((f"drbdadm adjust {shlex.quote(view.resource.name)}",))
    section = f"# within: resource {view.resource.name} {{ … }}, the same on all its hosts"
    return (Fix((section, *lines), view.file), adjust) if lines else (adjust,)


def reconnect(view: View, peer: Peer) -> Fix:
    """`connect` fails on a node that already waits for its peer."""
    verb = "connect" if peer.connection == "StandAlone" else "cstate"
    return Fix((f"drbdadm {verb} {shlex.quote(view.resource.name)}",))


def resolve_split_brain(
    sides: Mapping[str, View], in_use: Collection[str | None], managing: Resource | None
) -> tuple[Fix, ...]:
    """Discard the side without guests. If both have guests, no command keeps all data."""
    idle = [node for node in sides if node not in in_use]
    if len(idle) != 1:
        return ()
    (victim,), (survivor,) = idle, sides.keys() - idle
    view = sides[victim]
    name = shlex.quote(view.resource.name)
    discard = (
        "-- --discard-my-data connect" if view.series == "8.3" else "connect --discard-my-data"
    )
    is_alone = all(peer.connection == "StandAlone" for peer in view.resource.peers)
    disconnect = () if is_alone else ("disconnect",)  # 8.4 fails without a connection
    lines = (
        f"# This discards what {victim} wrote since the split. The guests run on {survivor}.",
        f"# If a guest has run on {victim} since then, back up that replica first.",
        " && ".join(f"drbdadm {verb} {name}" for verb in ("secondary", *disconnect, discard)),
    )
    advice = Fix(lines, node=victim), Fix((f"drbdadm adjust {name}",), node=survivor)
    if managing is None or view.resource.role != "Primary":
        return advice
    # Pacemaker would go on taking it for promoted, and send a guest there.
    return (*advice, Fix(probe_again(managing, victim)[-1:], node=victim))
