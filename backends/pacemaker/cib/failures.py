"""The failures that make the scheduler ban a resource from a node. Pure.

Sources: `remap_operation` and `unpack_rsc_op` of unpack.c, and `failcounts.c`, of 2.1.5 and 3.0.0.
A failed start counts as INFINITY, unless `start-failure-is-fatal` is false. Once the last failure
on a node is older than the resource's `failure-timeout`, none of them counts there any more.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from lxml import etree
from msgspec import Struct

from backends.model.cluster import Obstacle
from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.config.resolver import Primitive, ResolvedConfig
from backends.pacemaker.dates import parse_duration, parse_interval
from backends.pacemaker.secrets import masked
from backends.pacemaker.xml import number

_Kept = tuple[str, Obstacle]

_FAILURES, _LAST = "fail-count-", "last-failure-"
_FIX = "`vmferry cleanup` clears the failure"

_UNIMPLEMENTED, _NOT_CONFIGURED = 3, 6
_EXIT_CODES = {
    2: "invalid parameter",
    _UNIMPLEMENTED: "unimplemented",
    4: "insufficient privileges",
    5: "not installed",
    _NOT_CONFIGURED: "not configured",
}
"""After these, Pacemaker does not retry on that node; after the last one, on no node."""
_ERROR_HARD, _ERROR_FATAL, _NOT_INSTALLED = 5, 6, 7
_STATUSES = {
    _ERROR_HARD: "hard error",
    _ERROR_FATAL: "fatal error",
    _NOT_INSTALLED: "not installed",
    10: "no fence device",
    11: "no secrets",
}
"""The corresponding statuses of the executor (`pcmk_exec_status`)."""


class FinalFailure(Struct, frozen=True):
    """An operation with a result after which the scheduler does not retry it."""

    resource: str
    task: str
    node: str
    said: str
    everywhere: bool
    at: float | None = None
    """When it ended, by the clock of that node."""


def obstacles(
    configured: ResolvedConfig, ended: Mapping[str, Sequence[FinalFailure]]
) -> Iterator[_Kept]:
    """Pairs of a primitive's id and what keeps it from a node."""
    attributes = (name for node in configured.nodes.values() for name in node.attributes)
    has_counts = any(name.startswith(_FAILURES) for name in attributes)
    if not (has_counts or ended):
        return
    for primitive in configured.primitives():
        for obstacle in (
            *(threshold_reached(configured, primitive) if has_counts else ()),
            *_find_final_failures(configured, primitive, ended),
        ):
            yield primitive.id, obstacle


def threshold_reached(configured: ResolvedConfig, primitive: Primitive) -> Iterator[Obstacle]:
    """The nodes where the resource has reached its migration-threshold. Up to 1.1.16, all
    operations share one fail count."""
    prefix = f"{_FAILURES}{primitive.id}"
    counted_on = {
        name: {
            attribute.removeprefix(f"{prefix}#").rpartition("_")[0]: score_of(said) or 0
            for attribute, said in node.attributes.items()
            if attribute == prefix or attribute.startswith(f"{prefix}#")
        }
        for name, node in configured.nodes.items()
    }
    if not any(counted_on.values()):
        return
    said = score_of(primitive.meta().get("migration-threshold", "INFINITY"))
    if said == 0:  # turns the ban off
        return
    limit = said if said is not None and said > 0 else INFINITY
    for name, counts in counted_on.items():
        if sum(counts.values()) >= limit and not _is_over(configured, primitive, name):
            tasks = " and ".join(f"its {task}" if task else "it" for task in sorted(counts))
            often = " as often as migration-threshold allows"
            if limit >= INFINITY:
                often = ", and Pacemaker does not try again"
            yield Obstacle(name, f"{tasks} failed there{often}: {_FIX}")


def _is_over(
    configured: ResolvedConfig, primitive: Primitive, node: str, ended_at: float = 0.0
) -> bool:
    """Whether all failures of the resource on the node are older than its `failure-timeout`. Those
    without a time count for ever.

    `ended_at`: the time of a failure that may be in no fail count.
    """
    expires_s = parse_interval(primitive.meta().get("failure-timeout"))
    prefix = f"{_LAST}{primitive.id}"
    known = configured.nodes.get(node)
    times = (
        float(number(said) or 0)
        for name, said in (known.attributes.items() if known is not None else ())
        if name == prefix or name.startswith(f"{prefix}#")
    )
    last = max((ended_at, *times))
    return bool(expires_s and last and configured.clock.now_s > last + expires_s)


def _find_final_failures(
    configured: ResolvedConfig, primitive: Primitive, ended: Mapping[str, Sequence[FinalFailure]]
) -> Iterator[Obstacle]:
    """The final failures of the resource itself, and of others in the same group or clone, which is
    banned from the node as a whole."""
    parents = primitive.parents
    whole = parents[-1].iter("primitive") if ended and parents else (primitive.own,)
    for own in whole:
        for end in ended.get(own.get("id", ""), ()):
            if not end.at or not _is_over(configured, configured.primitive(own), end.node, end.at):
                yield from _banned_by(configured, primitive, end)


def _banned_by(
    configured: ResolvedConfig, primitive: Primitive, end: FinalFailure
) -> Iterator[Obstacle]:
    whose = "its" if end.resource == primitive.id else f"{end.resource}'s"
    told = f"{whose} {end.task} on {end.node} ended with {end.said}: {_FIX}"
    for node in configured.nodes if end.everywhere else (end.node,):
        yield Obstacle(node, told)


def final_failures(node: str, resource: etree._Element) -> Iterator[FinalFailure]:
    """The final failures in a resource's history on a node."""
    for entry in resource.iterfind("lrm_rsc_op"):
        if (words := _describe_final_failure(entry)) is not None:
            reason = masked(entry.get("exit-reason", ""))
            yield FinalFailure(
                resource.get("id", "").partition(":")[0],
                _task(entry),
                node,
                f"'{words}'" + (f" ({reason})" if reason else ""),
                _everywhere(entry),
                _time(entry),
            )


def _describe_final_failure(entry: etree._Element) -> str | None:
    rc, status = number(entry.get("rc-code")), number(entry.get("op-status"))
    if status in _STATUSES:
        return _STATUSES[status]
    if rc is None or status == -1 or rc == expected(entry):
        return None
    if rc == _UNIMPLEMENTED and parse_duration(entry.get("interval")):
        return None
    return _EXIT_CODES.get(rc)


def _time(entry: etree._Element) -> float | None:
    at = number(entry.get("last-rc-change"))
    return float(at) if at else None


def _everywhere(entry: etree._Element) -> bool:
    said = number(entry.get("rc-code")), number(entry.get("op-status"))
    return said[0] == _NOT_CONFIGURED or said[1] == _ERROR_FATAL


def expected(entry: etree._Element) -> int | None:
    """The expected exit code: the third part of the transition key."""
    parts = entry.get("transition-key", "").split(":")
    return number(parts[2]) if len(parts) > 2 else None


def _task(entry: etree._Element) -> str:
    task = entry.get("operation", "")
    return "probe" if task == "monitor" and not parse_duration(entry.get("interval")) else task
