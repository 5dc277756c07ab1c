"""What operations have left in the cluster, as problems. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from datetime import datetime

from backends.analysis.health.problems import Grade, Problem, ProblemKind, Step
from backends.model.cluster import Cluster
from backends.model.commands import MARK_TIME, unmark_for_reboot
from backends.model.record import Life, Record, describe_settings

_LIVES = {
    Life.RUNNING: "is running",
    Life.ABANDONED: "was abandoned",
    Life.UNKNOWN: "may have been abandoned",
    Life.NOT_ASKED: "may still be running",
}
_MOST_NAMED = 3
_REBOOTED_WITHIN_S = 4 * 3600.0
"""A rolling reboot gives no sign of life while it pauses, so only its age tells."""


def describe_record(record: Record, *others: Record) -> str:
    """Such as `web1 has on-fail=block: the operation of root@jump1 at … was abandoned`. `others`:
    further records of that operation."""
    named = (record, *others)[:_MOST_NAMED]
    what = "; ".join(f"{each.resource} has {describe_settings(each)}" for each in named)
    more = f"; and {len(others) + 1 - len(named)} more" if others[_MOST_NAMED - 1 :] else ""
    whose = f"the operation of {record.by} at {record.since}"
    return f"{what}{more}: {whose} {_LIVES[record.life]}"


def describe_cost(record: Record) -> str:
    """What follows if nobody takes it back."""
    if record.maintenance is not None:
        return f"Pacemaker neither monitors nor restarts {record.resource}"
    if any(each.name == "on-fail" for each in record.settings):
        return f"after a failed migration, Pacemaker does not restart {record.resource}"
    return "it was meant for that operation alone"


def clear_command(record: Record) -> str:
    return shlex.join(("vmferry", "release" if record.is_of_release else "clear", record.cause))


def list_leftovers(cluster: Cluster) -> list[Record]:
    """The records whose operation is not known to run."""
    return [each for each in cluster.records if each.life in (Life.ABANDONED, Life.UNKNOWN)]


def judge_leftovers(cluster: Cluster) -> Iterator[Problem]:
    leftovers = list_leftovers(cluster)
    for record in leftovers:
        others = (each for each in leftovers if each.run == record.run and each is not record)
        vm = cluster.vm(record.resource) or cluster.vm(record.cause)
        when = " when its migration has ended" if cluster.migration(record.cause) else ""
        step = Step(f"take it back{when}", clear_command(record), "c")
        keeps_down = record.maintenance is not None and vm is not None and vm.missing
        yield Problem(
            Grade.ERROR if keeps_down else Grade.WARNING,
            ProblemKind.ABANDONED,
            describe_record(record, *others),
            vm.id if vm else None,
            fault=f"operation {record.run}",
            meaning=describe_cost(record),
            steps=(Step("finish it", step.command) if record.is_of_release else step,),
        )
    for node in cluster.nodes:
        if (mark := node.rolling_reboot) and _is_overdue(mark, cluster.taken_at):
            yield Problem(
                Grade.WARNING,
                ProblemKind.ABANDONED,
                f"the rolling reboot of {mark} has not finished with {node.name}",
                node=node.name,
                fault=f"rolling reboot of {mark}",
                meaning="nobody else can begin one",
                steps=(
                    Step("go on, as its operator", "vmferry rolling-reboot --continue"),
                    Step("or remove its mark", str(unmark_for_reboot(node.name))),
                ),
            )


def _is_overdue(mark: str, now: float) -> bool:
    try:
        since = datetime.strptime(mark.rpartition(" since ")[2], MARK_TIME)
    except ValueError:
        return True
    return now - since.timestamp() > _REBOOTED_WITHIN_S
