"""One sentence for an event: what, from when to when, because of what, and by whom. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from backends.analysis.remedies import fix_for
from backends.history.timeline.grouping import ENDED
from backends.model.event_kind import EventKind
from backends.model.explanation import Alternative, Explanation, Remainder
from backends.model.keys import own_key
from backends.model.plan import Action
from backends.model.report import current_time
from backends.model.text import moment_text, span_text, with_reason
from backends.model.timeline import Entry, Outage, OutageKind, Severity

CASUALTIES = "This took down"
_LEADS_TO_STOP_S = 900.0
"""A guest may take this long to shut down after the failure for which it is recovered."""
_NOT_STOPPED = (
    "Without that file, the agent cannot stop a guest, so it may have kept running on {node}"
)
_STALL_FIX = (
    "look for what stalled {node}, such as swapping, or a snapshot if it is a virtual machine; a "
    "longer token timeout in corosync.conf tolerates longer stalls, but delays every failover"
)
_WHAT = {
    OutageKind.REBOOTED: "was rebooted",
    OutageKind.STOPPED: "was shut down",
    OutageKind.ENDED: "was found not running on {node}",
    OutageKind.LOST: "went down with {node}",
    OutageKind.NOT_STARTED: "could not be started",
}


def summary(chain: Sequence[Entry], kept_down: str = "", casualties: Sequence[Outage] = ()) -> str:
    """Say what happened, and why. `chain`: the entries from the first cause to the event itself.
    `kept_down`: what kept the VM from the other nodes."""
    text = _describe(chain, kept_down, casualties)
    stalled = (each for each in chain if each.stall and each.stall not in text)
    return text + "".join(f". {each.node} was lost after {each.stall}" for each in stalled)


def _describe(chain: Sequence[Entry], kept_down: str, casualties: Sequence[Outage]) -> str:
    event = chain[-1]
    outage = outage_of(event)
    what = f"{event.text}{author(event)}" if outage is None else outage_text(outage)
    if casualties:
        vms = dict.fromkeys(each.vm for each in casualties)
        if stops := [each for each in chain[:-1] if each.kind.is_failed_stop]:
            what = f"{what}{_link(event, stops[-1])} {stops[-1].text}"
        return f"{what}. {CASUALTIES} {', '.join(vms)}"
    if (witness := find_guest_end(chain)) is not None:
        return _explain_guest_end(what, witness, chain, kept_down)
    if outage is not None and outage.kind is OutageKind.LOST:
        reason = _explain_loss(chain, outage, kept_down)
        return what if reason is None else f"{what}, because {reason}"

    # This comes last, or the reason for a stop would be read as that for a power cut.
    how = ""
    if outage is not None and event.kind in (EventKind.STARTED, EventKind.STOPPED) and event.reason:
        how = f"; {event.reason}"
    cause = _find_cause(chain, outage)
    if cause is None:
        return what + how
    link = _link(event, cause) if outage is None else ", because"
    text = f"{what}{link} {_describe_cause(cause, chain)}{how}"
    if outage is not None and outage.recorded is None and _lacked_config_file(cause):
        return f"{text}. {_NOT_STOPPED.format(node=cause.node)}"
    return text


def _lacked_config_file(failure: Entry) -> bool:
    return failure.kind is EventKind.MONITOR_FAILED and "Configuration file" in failure.text


def find_guest_end(chain: Sequence[Entry]) -> Entry | None:
    """Return the first event which shows that the guest had ended without Pacemaker's doing."""
    event = chain[-1]
    outage = outage_of(event)
    if outage is None:
        return event if event.guest_end else None
    for each in (*chain[:-1], *event.all()):
        if each.vm == event.vm and each.guest_end and outage_of(each) in (None, outage):
            return each
    return None


def _explain_guest_end(what: str, witness: Entry, chain: Sequence[Entry], kept_down: str) -> str:
    """Give the end of the guest as the cause, and then what Pacemaker made of it."""
    outage = outage_of(chain[-1])
    if outage is None:
        return f"{witness.vm} went down, because {witness.guest_end}. Then {what}"
    if outage.kind is OutageKind.LOST:
        reason = _explain_loss(chain, outage, kept_down)
        text = f"{what}; before that, {witness.guest_end}"
        return text if reason is None else f"{text}. Then {reason}"
    text = f"{what}, because {witness.guest_end}"
    cause = _find_cause(chain, outage)
    if cause is None:
        return text
    told = f"{without_guest_end(cause, text)}{author(cause)}{_describe_earlier_cause(cause, chain)}"
    return f"{text}. {'Then' if cause.guest_end else 'Also,'} {told}"


def without_guest_end(entry: Entry, told: str) -> str:
    """Return the text of an event, without the end of its guest if that is in `told`."""
    end = entry.guest_end
    if end is None or end not in told:
        return entry.text
    return entry.text.replace(f"; {end}", "").replace(f"; before that, {end}", "")


def _explain_loss(chain: Sequence[Entry], outage: Outage, kept_down: str) -> str | None:
    """Say why a guest went down with its node, or stayed down; `None` if nothing is known."""
    fenced_for = _explain_fencing(chain, outage)
    if fenced_for is not None:
        if kept_down:
            return f"{fenced_for}. No other node could run it ({kept_down})"
        return fenced_for
    barriers = list(_describe_barriers(chain))
    if barriers:
        return " and ".join(barriers)
    if kept_down:
        return f"no other node could run it ({kept_down})"
    return None


def _describe_barriers(chain: Sequence[Entry]) -> Iterator[str]:
    """Describe the bans and standbys that kept the VM of the last event from other nodes."""
    vm = chain[-1].vm
    bans = [each for each in chain if each.kind is EventKind.BAN and each.vm == vm]
    if bans:
        yield f"it was banned from {_name_nodes_and_author(bans)}"
    standbys = [each for each in chain if each.kind is EventKind.STANDBY]
    if standbys:
        nodes = {each.node for each in standbys}
        verb = "were" if len(nodes) > 1 else "was"
        yield _name_nodes_and_author(standbys, f"{verb} in standby")


def _explain_fencing(chain: Sequence[Entry], outage: Outage) -> str | None:
    """Say why a node was fenced that had not been lost: a stop had failed, or somebody asked for
    it."""
    for each in (each for each in chain if each.node == outage.node):
        if each.kind.is_failed_stop:
            earlier = _describe_earlier_cause(each, chain)
            return f"{each.text}{earlier}; {each.node} had to be fenced as a result"
        if each.kind in ENDED:
            return each.text if each.kind is EventKind.NODE_FENCED else None
    return None


def further_failures(explanation: Explanation, now: float) -> Iterator[str]:
    """Describe the failures with an error that the summary does not quote, each error once."""
    quoted = explanation.summary
    for each in explanation.failures:
        text = without_guest_end(each, quoted)
        message = (each.error and each.error.message) or text
        if message not in quoted and text not in quoted:
            quoted += text
            yield f"{moment_text(each.at, now)} {text}"


def saving_text(saving: Alternative) -> str:
    """Say what could have been different, what the scheduler would have done, and the price."""
    then = "; ".join(map(str, saving.planned)) or "Pacemaker would have left it alone"
    text = f"{saving.what} ({then})"
    return f"{text}; {saving.caveat}" if saving.caveat else text


def decision_text(decision: Action) -> str:
    """Say what the scheduler decided, and why."""
    return with_reason(f"Pacemaker decided to {decision}", decision.reason)


def doubt_text(doubt: str) -> str:
    """Turn what could not be checked into a sentence."""
    is_question = doubt.startswith(("what ", "when ", "whether ", "which ", "who ", "why "))
    return f"it is not known {doubt}" if is_question else with_reason("unknown", doubt)


def failed_since(explanation: Explanation) -> bool:
    """Return whether an operation has failed after the outage that is explained had ended. That is
    the news then."""
    ended = explanation.outage.ended if explanation.outage is not None else None
    return ended is not None and any(each.at > ended for each in explanation.failures)


def fixes(explanation: Explanation, told: str = "") -> tuple[str, ...]:
    """Return what to do about its errors, unless that is in `told`; for one that came on several
    nodes, on the first."""
    by_cause: dict[str, list[str]] = {}
    for error in explanation.errors:
        if fix := fix_for(error):
            by_cause.setdefault(error.message or error.operation.task, []).append(fix)
    found = [own[0] for own in by_cause.values() if not any(fix in told for fix in own)]
    found += [_STALL_FIX.format(node=each.node) for each in explanation.chain if each.stall]
    return tuple(dict.fromkeys(found))


def _link(event: Entry, cause: Entry) -> str:
    attempt = name_attempt(event, cause)
    return f". The {attempt} was attempted because" if attempt else ", because"


def describe_attempt(chain: Sequence[Entry]) -> str:
    """Return the sentence of the summary that says why a failed action was tried, if it has one."""
    cause, event = chain[-2:]
    if name_attempt(event, cause) is None:
        return ""
    return f"{_link(event, cause)} {_describe_cause(cause, chain)}"


def _describe_cause(cause: Entry, chain: Sequence[Entry]) -> str:
    return f"{cause.text}{author(cause)}{_describe_earlier_cause(cause, chain)}"


def name_attempt(event: Entry, cause: Entry) -> str | None:
    """Return the action that has failed, if `cause` is only why Pacemaker tried it. Of the recorded
    events, only the loss of one of its nodes makes an action fail."""
    ends = (event.node, event.target, event.error and event.error.operation.peer)
    if event.kind.is_of_migration and cause.kind in ENDED and cause.node in ends:
        return None
    return event.kind.attempt


def _describe_earlier_cause(cause: Entry, chain: Sequence[Entry]) -> str:
    """Say what a failure followed from: what somebody had done, or else the nearest event."""
    earlier = chain[: chain.index(cause)]
    if cause.who or not earlier:
        return ""
    last = next((each for each in reversed(earlier) if each.who), None)
    if last is None:
        return f", after {earlier[-1].text.partition(': ')[0]}"
    return f", after {last.text}{author(last)}"


def outage_of(event: Entry) -> Outage | None:
    """Return the outage of the VM itself that the event belongs to, or led to."""
    found = (each.outage for each in event.all() if each.vm == event.vm)
    return next((each for each in found if each is not None), None)


def _name_nodes_and_author(entries: Sequence[Entry], what: str = "") -> str:
    """Name the nodes of several entries, and who is behind them."""
    *others, last = dict.fromkeys(each.node or "a node" for each in entries)
    nodes = f"{', '.join(others)} and {last}" if others else last
    authors = {author(each) for each in entries}
    said = f"{nodes} {what}".rstrip()
    return said + (authors.pop() if len(authors) == 1 else "")


def author(entry: Entry) -> str:
    """Return ` (by NAME)`, or nothing if it is not known who caused the event."""
    return f" (by {entry.who})" if entry.who else ""


def waiting_text(outage: Outage, now: float | None = None) -> str:
    """Describe a VM whose node is lost but not fenced yet. Its guest may still run there."""
    began = moment_text(outage.began, current_time() if now is None else now)
    return (
        f"{outage.vm} was on {outage.node}, which was lost at {began}: Pacemaker will start it "
        f"elsewhere once {outage.node} has been fenced. Do not start it by hand before that"
    )


def outage_text(outage: Outage, now: float | None = None) -> str:
    """Describe an outage, such as `web1 was rebooted and was down for 42 s, from 21:24:31 to
    21:25:13`. `now`: epoch seconds; times of another day have their date."""
    now = current_time() if now is None else now
    what = _WHAT[outage.kind].format(node=outage.node or "its node")
    began = moment_text(outage.began, now)
    if outage.ended is None and outage.kind is OutageKind.NOT_STARTED:
        return f"{outage.vm} {what} at {began}"
    if outage.ended is None:
        return f"{outage.vm} {what} at {began}, and has not come back"
    ended = moment_text(outage.ended, now)
    verb = "stayed" if outage.kind in (OutageKind.LOST, OutageKind.STOPPED) else "was"
    span = f"{verb} down for {span_text(outage.printed_s)}, from {began} to {ended}"
    return f"{outage.vm} {what}{_AGAIN.get(outage.kind, '')} and {span}"


def doubts_about(outage: Outage) -> Iterator[str]:
    """Yield what is not known about the beginning of an outage."""
    if outage.recorded is None and outage.kind in (OutageKind.LOST, OutageKind.ENDED):
        yield f"when exactly {outage.vm} went down: the time shown is when Pacemaker noticed it"
    elif outage.began_by is not None:
        yield (
            f"whether {outage.node} was dead or only cut off: {outage.vm} may have run until the "
            f"fencing at {moment_text(outage.began_by, current_time())}"
        )


_AGAIN = {OutageKind.ENDED: ", was restarted"}


def _find_cause(chain: Sequence[Entry], outage: Outage | None) -> Entry | None:
    """Return what the event rests on: the failure itself if it was one of the VM, or else what made
    the scheduler decide. A loss of the node is told with the outage."""
    event = chain[-1]
    if outage is None:
        return chain[-2] if len(chain) > 1 else None
    if event.severity is Severity.BAD and event.kind is not EventKind.VM_DOWN:
        return _find_first_failure(chain, outage)
    told = [each for each in chain[:-1] if outage.kind is not OutageKind.LOST or each.who]
    return told[-1] if told else None


def _find_first_failure(chain: Sequence[Entry], outage: Outage) -> Entry:
    """Return the failure that began the outage. A failed start only keeps a guest down that an
    earlier failure has taken down."""
    event = chain[-1]
    if not event.kind.is_failed_start:
        return event
    others = (each for each in chain if not each.kind.is_failed_start)
    own = (each for each in others if each.vm == event.vm and each.severity is Severity.BAD)
    recent = (each for each in own if each.at >= outage.noticed - _LEADS_TO_STOP_S)
    return next((each for each in recent if each.outage in (None, outage)), event)


def remainder_text(each: Remainder) -> str:
    """Describe a cause that still applies, such as `cli-ban-web1-on-alpha is still set (vmferry
    clear web1, or c on the board)`."""
    key = f"{own_key(each.key)} on the board" if each.key else None
    ways = [way for way in (each.command, key) if way]
    return f"{each.text} ({', or '.join(ways)})" if ways else each.text
