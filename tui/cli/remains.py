"""Words what an interrupted vmferry leaves behind. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.journal.intents import MoveIntent, SupervisionIntent
from backends.journal.store import Intent
from backends.model.cluster import Cluster
from backends.model.record import Record, describe_settings
from backends.model.text import all_of
from backends.operations.resume import describe, spec_of

_NEXT_TIME = "the next time you open the board or run a command that changes this cluster"


def describe_remains(cluster: Cluster, unfinished: Sequence[Intent]) -> list[str]:
    """Name the migrations and temporary settings of these operations, and say how they end."""
    if not unfinished:
        return []
    runs = {intent.run for intent in unfinished}
    records = [record for record in cluster.records if record.run in runs]
    vms = {record.resource for record in records}
    vms.update(part.vm for intent in unfinished for part in intent.parts)
    migrating = [each.vm for each in cluster.migrations if each.vm in vms]

    lines = []
    if steps := [describe(each) for each in unfinished if not _is_implied(each, migrating)]:
        lines.append(f"not finished: {'; '.join(steps)}")
    if migrating:
        lines.append(
            f"Pacemaker continues to migrate {all_of(migrating)}, unsupervised. "
            "If a migration fails, its VM may stay blocked or be rebooted"
        )
    lines += _describe_records(records)
    if cluster.stale_pacemaker() is not None:
        lines.append("Pacemaker is not responding, so this may be out of date")
    if not all(isinstance(spec_of(each).finish, str) for each in unfinished):
        # Not `clear`, which would remove the site's constraints once another run has cleaned up.
        rest = ". A setting without a date stays until then" if records else ""
        lines.append(f"vmferry will finish this and clean up {_NEXT_TIME}{rest}")
    return lines


def _is_implied(intent: Intent, migrating: Sequence[str]) -> bool:
    """Return whether the lines about migrations and settings say all about this operation."""
    if isinstance(intent, MoveIntent):
        return intent.vm in migrating
    return isinstance(intent, SupervisionIntent)


def _describe_records(records: Sequence[Record]) -> Iterator[str]:
    """Name every resource with its settings. Those with the same settings share a line."""
    alike: dict[str, list[Record]] = {}
    for record in records:
        alike.setdefault(describe_settings(record), []).append(record)
    for settings, group in alike.items():
        has, it = ("has", "it") if len(group) == 1 else ("have", "them")
        line = f"{all_of(each.resource for each in group)} still {has} {settings}"
        if group[0].maintenance is not None:
            line += f". In maintenance mode, Pacemaker neither monitors nor restarts {it}"
        yield line
