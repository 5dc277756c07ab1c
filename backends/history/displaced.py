"""Read from Pacemaker's records which VMs had to leave a node, and whether they can tell."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from backends.aio.threads import run_in_thread
from backends.history.gaps import begins_with_first_input, list_overwritten
from backends.history.homes import Trace, is_in_service, is_missing, list_hosts, trace_vms
from backends.history.inputs.partitions import of_the_cluster
from backends.history.inputs.transition import TransitionInput
from backends.history.record import ClusterHistory
from backends.model.cluster import NodeState
from backends.model.errors import VmferryError
from backends.model.plan import Transition
from backends.model.report import current_time
from backends.model.text import all_of, moment_text
from backends.pacemaker.xml import parse

DEPTHS = (200, 1000)
"""How many of the newest inputs are read: at first, and if those do not reach back far enough."""
_GLANCE = (50,)
_MOST_BYTES = 200 << 20
"""A large cluster's inputs are read beyond the first depth only as far as they fit into this."""

_NO_INPUTS = "configuration/crm_config//nvpair[@name='pe-input-series-max'][@value='0']"


async def read_displaced(
    record: ClusterHistory, node: str, *, only_recent: bool = False
) -> tuple[Trace, str | None]:
    """Return what the records show of the node's VMs, and why that may be incomplete. Raises what
    `ClusterHistory.ready` and `present` raise."""
    await record.ready()
    present = await record.present()
    most_files = max(DEPTHS[0], _MOST_BYTES // len(present.text))
    for depth in _GLANCE if only_recent else DEPTHS:
        files = record.files[-min(depth, most_files) :]
        inputs = of_the_cluster([*await record.read(files), present])
        decisions, unanswered = await _replay_before_losses(record, inputs, node)
        trace = await run_in_thread(trace_vms, inputs, node, decisions)
        is_all = len(files) == len(record.files)
        if is_all or _shows_beginning(inputs, node, trace):
            break
    return trace, _find_gap(record, inputs, node, trace, is_all=is_all) or unanswered


async def _replay_before_losses(
    record: ClusterHistory, inputs: Sequence[TransitionInput], node: str
) -> tuple[dict[str, Transition], str | None]:
    """Return the last decision before each time that VMs have vanished with the node's history,
    and a reason if one is not known."""
    decisions: dict[str, Transition] = {}
    unanswered = None
    for last, each in pairwise(inputs):
        may_be_fenced = not is_in_service(each, node) or last.dc == node != each.dc
        if not (is_in_service(last, node) and may_be_fenced):
            continue
        if any(is_missing(each, vm) for vm in each.cib.vms):
            try:
                decisions[last.name] = await record.decided(last)
            except VmferryError:
                unanswered = f"the scheduler could not replay {last.name}"
    return decisions, unanswered


def _shows_beginning(inputs: Sequence[TransitionInput], node: str, trace: Trace) -> bool:
    """Return whether the inputs show the node in normal use before its VMs last had to leave."""
    before = inputs[: trace.last_absence or 0]
    healthy = (each for each in before if node not in each.cib.obstacles.health)
    return any(is_in_service(each, node) for each in healthy)


def _find_gap(
    record: ClusterHistory,
    inputs: Sequence[TransitionInput],
    node: str,
    trace: Trace,
    *,
    is_all: bool,
) -> str | None:
    """Return why the inputs may lack the node's last absence, or a part of it."""
    if record.unreachable:
        return f"Pacemaker's records of {all_of(sorted(record.unreachable))} cannot be read"
    if parse(inputs[-1].text, "cibadmin").find(_NO_INPUTS) is not None:
        return "Pacemaker keeps no records (pe-input-series-max=0)"
    if not record.files:
        return "Pacemaker has no records"
    is_whole = is_all and begins_with_first_input(record) and not _begins_without(inputs[0], node)
    if not (is_whole or _shows_beginning(inputs, node, trace)):
        which = "Pacemaker's records" if is_all else "the records that vmferry reads"
        return f"{which} only go back to {moment_text(inputs[0].at, current_time())}"
    first = max(0, (trace.last_absence or 0) - 1)
    since = inputs[first].at if trace.last_absence else 0.0
    for file, why in record.damaged.items():
        if file.at >= since:
            return f"a record cannot be read ({why})"
    for name, at in list_overwritten(record):
        if at > since:
            return (
                f"{name} has overwritten its records from before {moment_text(at, current_time())}"
            )
    if _has_lost_records(record, inputs[first:], node):
        return f"{node} may have been the DC, and has no records from that time"
    return None


def _begins_without(first: TransitionInput, node: str) -> bool:
    """Return whether the VMs had already left the node when the records began."""
    hosts = {host for vm in first.cib.vms for host in list_hosts(first, vm.id)}
    is_absent = node in first.nodes and not is_in_service(first, node)
    return is_absent and bool(hosts) and node not in hosts


def _has_lost_records(record: ClusterHistory, inputs: Sequence[TransitionInput], node: str) -> bool:
    """Return whether the node went down after changes that no input shows, and has no older
    records. That is what a DC leaves behind that was emptied and then reinstalled."""
    for last, each in pairwise(inputs):
        is_gone = each.nodes.get(node) is NodeState.OFFLINE
        has_gap = each.cib.version.epoch > last.cib.version.epoch + 1
        has_left_unseen = is_gone and has_gap and is_in_service(last, node)
        if has_left_unseen and not any(f.node == node and f.at < each.at for f in record.files):
            return True
    return False
