"""Combines a node's probes, so that they need few processes, and separates their answers. Pure.

Probes that cannot hang share one shell. The questions that libvirt answers from its own memory
share one session of virsh. Any other probe keeps a process and a time limit of its own.
"""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from backends.model.findings import Probe, ProbeResult

_OF_HOST = ("capabilities", "version", "domcapabilities", "nwfilter-list")
_OF_DOMAINS = ("list", "dumpxml")
"""These wait for the lock of a domain, so they come last. None of them waits for a guest."""
_END = "\x1e"
"""Ends an answer of virsh. XML cannot contain it, and so no name can."""
_ERROR = "error: "


class Batch(Struct, frozen=True):
    """The probe that is sent for some others."""

    probe: Probe
    members: tuple[Probe, ...]
    split: Callable[[ProbeResult], list[ProbeResult]]
    """Returns the answers of the members that have ended, in their order."""


def combine(probes: Sequence[Probe]) -> list[Batch]:
    sessions: dict[str, list[Probe]] = defaultdict(list)
    quick, others = [], []
    for probe in probes:
        if probe.is_quick:
            quick.append(probe)
        elif (uri := _find_uri(probe)) is not None:
            sessions[uri].append(probe)
        else:
            others.append(probe)
    batches = []
    for uri, members in sessions.items():
        if sum(len(each.calls) for each in members) > 1:
            batches.append(_in_session(uri, members))
        else:
            others += members
    if quick:
        batches.append(_in_shell(quick))
    return [*batches, *(Batch(each, (each,), lambda result: [result]) for each in others)]


def separate(
    batches: Iterable[Batch], results: Mapping[str, ProbeResult]
) -> dict[str, ProbeResult]:
    """Return the result of each member, by name. Those that have not ended share the failure of
    their batch."""
    found: dict[str, ProbeResult] = {}
    for batch in batches:
        if (result := results.get(batch.probe.name)) is not None:
            answers = batch.split(result)
            failure = ProbeResult(result.exit_status or None, "", "" if answers else result.stderr)
            answers += [failure] * (len(batch.members) - len(answers))
            found.update(zip((each.name for each in batch.members), answers, strict=False))
    return found


def list_rejected(batches: Iterable[Batch], results: Mapping[str, ProbeResult]) -> list[Probe]:
    """Return the probes that have to be sent singly. virsh runs none of its commands if it does
    not know one of them, or one of their options."""
    return [
        member
        for batch in batches
        if batch.split is _split_session and (result := results.get(batch.probe.name))
        if result.answered and not result.missing and _END not in result.stdout
        if "failed to connect" not in result.stderr
        for member in batch.members
    ]


def _in_shell(members: Sequence[Probe]) -> Batch:
    ending = "printf '\\0%s\\0' $?; printf '\\0' >&2"
    script = "".join(f"{each.script}\n{ending}\n" for each in members)
    probe = Probe("quick probes", script, max(each.limit_s for each in members))
    return Batch(probe, tuple(members), _split_shell)


def _split_shell(result: ProbeResult) -> list[ProbeResult]:
    fields, errors = result.stdout.split("\0")[:-1], result.stderr.split("\0")[:-1]
    return [
        ProbeResult(int(status) if status.isdecimal() else None, stdout, stderr)
        for stdout, status, stderr in zip(fields[::2], fields[1::2], errors, strict=False)
    ]


def _find_uri(probe: Probe) -> str | None:
    """Return the hypervisor that a probe asks, if it may share a session."""
    calls = [_split_call(call) for call in probe.calls if call[0] != "echo"]
    uris = {uri if words and words[0] in _OF_HOST + _OF_DOMAINS else None for uri, words in calls}
    return uris.pop() if len(uris) == 1 else None


def _split_call(call: Sequence[str]) -> tuple[str | None, Sequence[str]]:
    match call:
        case ["virsh", "-q", "-c", uri, *words] | ["virsh", "-c", uri, *words]:
            return uri, words
    return None, ()


def _in_session(uri: str, probes: Sequence[Probe]) -> Batch:
    members = sorted(probes, key=lambda each: any(w in _OF_DOMAINS for w in each.calls[0]))
    commands = "; ".join(shlex.join(words) for each in members for words in _list_commands(each))
    probe = Probe.of(
        f"virsh {uri}", "virsh", "-q", "-c", uri, commands, limit_s=max(p.limit_s for p in members)
    )
    return Batch(probe, tuple(members), _split_session)


def _list_commands(probe: Probe) -> Iterator[Sequence[str]]:
    for call in probe.calls:
        # Unlike that of the shell, the echo of virsh ends no line.
        yield ("echo", f"{' '.join(call[1:])}\n") if call[0] == "echo" else _split_call(call)[1]
    yield "echo", _END
    yield "echo", "--err", _END


def _split_session(result: ProbeResult) -> list[ProbeResult]:
    """Of the probe that hangs, the answers so far are kept."""
    *outputs, rest = result.stdout.split(_END)
    errors = result.stderr.split(f"{_ERROR}{_END}\n")[:-1]
    answers = [
        ProbeResult(int(any(line.startswith(_ERROR) for line in said.split("\n"))), stdout, said)
        for stdout, said in zip(outputs, errors, strict=False)
    ]
    is_cut_off = rest and not result.answered and len(answers) == len(outputs)
    return [*answers, ProbeResult(None, rest)] if is_cut_off else answers
