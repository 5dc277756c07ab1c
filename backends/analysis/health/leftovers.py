"""What operations have left in the cluster, as problems. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator
from datetime import datetime

from backends.analysis.constraints import clearing_recorded, is_under_way
from backends.analysis.health.problems import Grade, Problem, ProblemKind, Suggestion
from backends.model.cluster import Cluster
from backends.model.cluster_shell import in_shell
from backends.model.commands.node_commands import MARK_TIME, unmark_for_reboot
from backends.model.errors import Refused
from backends.model.record import ON_FAIL, Life, Record, describe_settings
from backends.model.replace import replace

_LIVES = {
    Life.RUNNING: "is running",
    Life.ABANDONED: "was abandoned",
    Life.UNKNOWN: "may have been abandoned",
    Life.NOT_ASKED: "may still be running",
}
_GO_ON = "vmferry rolling-reboot --continue"
_MOST_NAMED = 3
_REBOOTED_WITHIN_S = 4 * 3600.0
"""A rolling reboot gives no sign of life while it pauses, so only its age tells."""


def describe_record(record: Record, *others: Record) -> str:
    """Such as `web1 has on-fail=block: the operation of root@jump1 at … was abandoned`. `others`:
    further records of that operation."""
    named = (record, *others)[:_MOST_NAMED]
    what = "; ".join(f"{each.resource} has {describe_settings(each)}" for each in named)
    more = f"; and {len(others) + 1 - len(named)} more" if others[_MOST_NAMED - 1 :] else ""
    whose = f"the operation started by {record.by} at {record.since}"
    return f"{what}{more}: {whose} {_LIVES[record.life]}"


def describe_cost(record: Record) -> str:
    """Return what follows if nobody takes it back."""
    if record.unreadable is not None:
        return (
            f"the settings behind this record may keep Pacemaker from restarting {record.resource}"
        )
    costs = "; ".join(_list_costs(record))
    return costs or "this was meant to last only until that operation ended"


def _list_costs(record: Record) -> Iterator[str]:
    name = record.resource
    values = {each.name: each.value.casefold() for each in record.in_force}
    until = f" until {record.until}" if record.until else ""
    if record.maintenance is not None:
        yield f"Pacemaker neither monitors nor restarts {name}{until}"
        return  # Nothing else has an effect meanwhile.
    if values.get("target-role") == "stopped":
        yield f"Pacemaker keeps {name} stopped{until}"
    if record.bans:
        yield f"{name} cannot fail over to a node from which it is banned"
    if record.forbids_migration:
        yield f"Pacemaker reboots {name} whenever it moves it"
    if ON_FAIL in values:
        yield f"if a migration fails, Pacemaker will not restart {name}"


def advise_on_record(cluster: Cluster, record: Record) -> Suggestion:
    """Return the step that reverts a record whose operation has ended."""
    if record.unreadable is not None:
        query = ("crm_resource", "--resource", record.resource, "--query-xml")
        command = None if record.unreadable.is_later else shlex.join(query)
        return Suggestion(advise_on_unreadable(record), command)
    if record.is_of_release:
        return Suggestion("finish the release", shlex.join(("vmferry", "release", record.cause)))
    name = record.resource if find_unreadable(cluster, record.cause) else record.cause
    when = " when its migration has ended" if cluster.migration(record.cause) else ""
    return Suggestion(f"revert it{when}", shlex.join(("vmferry", "clear", name)), "c")


def advise_on_reboot(cluster: Cluster, record: Record) -> Suggestion | None:
    """Return the step that continues a rolling reboot, if the operator of this leftover record has
    one that is unfinished. Reverting the record alone would leave it so."""
    if record.unreadable is not None or record.is_of_release:
        return None
    marks = filter(None, (node.rolling_reboot for node in cluster.nodes))
    if not any(mark.startswith(f"{record.by} since ") for mark in marks):
        return None
    return Suggestion("continue the unfinished rolling reboot, if you started it", _GO_ON, "Z")


def _list_steps(cluster: Cluster, record: Record) -> tuple[Suggestion, ...]:
    revert = advise_on_record(cluster, record)
    if (go_on := advise_on_reboot(cluster, record)) is None:
        return (revert,)
    return go_on, replace(revert, text=f"or only {revert.text}")


def advise_on_unreadable(record: Record) -> str:
    """Say how to get rid of a record that this release leaves alone."""
    if record.unreadable is not None and record.unreadable.is_later:
        return f"upgrade vmferry and then clear it, or ask {record.by} to clear it"
    return "correct the record, or revert it by hand as docs/records.md describes"


def find_unreadable(cluster: Cluster, resource: str) -> Record | None:
    """Return a record on this resource that is damaged, or of a later release."""
    return next((r for r in cluster.records if r.resource == resource and r.unreadable), None)


def require_readable(cluster: Cluster, resource: str) -> None:
    """Raise `Refused` if the resource has a record that this release must leave alone."""
    if (record := find_unreadable(cluster, resource)) is not None:
        raise Refused(describe_record(record), fix=advise_on_unreadable(record))


def list_leftovers(cluster: Cluster) -> list[Record]:
    """Return the records whose operation is not known to run."""
    return [as_it_stands(cluster, r) for r in cluster.records if not is_under_way(cluster, r)]


def as_it_stands(cluster: Cluster, record: Record) -> Record:
    """Return the record without its constraint, if somebody has removed that by hand."""
    is_gone = record.prefers and not clearing_recorded(cluster, [record])
    return replace(record, prefers=None, displaced=None) if is_gone else record


def find_block_ends(records: Iterable[Record]) -> dict[str, str]:
    """Return when the `on-fail=block` of these records ends, by VM."""
    return {
        record.resource: setting.until
        for record in records
        for setting in record.in_force
        if setting.name == ON_FAIL and setting.until is not None
    }


def judge_leftovers(cluster: Cluster) -> Iterator[Problem]:
    leftovers = list_leftovers(cluster)
    for record in leftovers:
        others = (r for r in leftovers if _name_fault(r) == _name_fault(record) and r is not record)
        vm = cluster.vm(record.resource) or cluster.vm(record.cause)
        may_hold = record.maintenance or (record.unreadable and vm and vm.maintenance)
        keeps_down = may_hold and vm is not None and vm.missing
        yield Problem(
            Grade.ERROR if keeps_down else Grade.WARNING,
            ProblemKind.ABANDONED,
            describe_record(record, *others),
            vm.id if vm else None,
            fault=_name_fault(record),
            meaning=describe_cost(record),
            steps=_list_steps(cluster, record),
        )
    for node in cluster.nodes:
        if (mark := node.rolling_reboot) and _is_overdue(mark, cluster.taken_at):
            unmark = in_shell(str(unmark_for_reboot(node.name)), cluster.shell)
            yield Problem(
                Grade.WARNING,
                ProblemKind.ABANDONED,
                f"the rolling reboot by {mark} is unfinished on {node.name}",
                node=node.name,
                fault=f"rolling reboot of {mark}",
                meaning="nobody else can start a rolling reboot",
                steps=(
                    Suggestion("continue it, if you started it", _GO_ON),
                    Suggestion("or remove its mark", unmark),
                ),
            )


def judge_left_off(vm: str) -> Problem:
    """Return the problem of a VM that a rolling reboot shut down before it paused or stopped."""
    steps = (
        Suggestion("continue the rolling reboot", _GO_ON, "Z"),
        Suggestion("or end it and start the VM", "vmferry rolling-reboot --end --start"),
    )
    text = f"{vm} is OFF until the rolling reboot continues"
    return Problem(Grade.ERROR, ProblemKind.ABANDONED, text, vm, fault=f"VM {vm}", steps=steps)


def _name_fault(record: Record) -> str:
    """Name the fault. An unreadable record is one of its own, since it needs another remedy."""
    return f"operation {record.run}" + (f" on {record.resource}" if record.unreadable else "")


def _is_overdue(mark: str, now: float) -> bool:
    try:
        since = datetime.strptime(mark.rpartition(" since ")[2], MARK_TIME)
    except ValueError:
        return True
    return now - since.timestamp() > _REBOOTED_WITHIN_S
