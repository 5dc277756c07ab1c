"""Asks the nodes for what tells an edit of a config file from a change of its running guest."""

from __future__ import annotations

from collections.abc import Mapping

from backends.domain.boots import parse_log, trace_back
from backends.domain.origins import Evidence, FileHistory
from backends.domain.parser import parse_domain
from backends.model.findings import NO_ANSWER, Facts, Probe, ProbeResult

_READ_LOG = r"""
cd /var/log/libvirt/qemu || exit
cat -- "$1.log.1" "$1.log.0" "$1.log" 2>/dev/null |
  grep -aE '^-(blockdev|drive|device|smp|incoming) |^[-0-9 :.+]*: (starting up|shutting down)' |
  tail -n 5000
"""
_READ_HISTORY = r"""
stat -L -c '%.6Y %.6Z' -- "$1" || exit
last=$(stat -c '%.6Z %n' -- "$1".????????.bak 2>/dev/null | sort -n | tail -n 1)
if [ -n "$last" ]; then printf '%s\n' "${last%% *}"; cat -- "${last#* }"; fi
"""
"""Prints the file's times, and the time and content of the last copy that `fix` has kept."""


def log_probe(domain: str) -> Probe:
    return Probe.of(f"boots of {domain}", "sh", "-c", _READ_LOG, "vmferry", domain)


def history_probe(path: str) -> Probe:
    return Probe.of(f"edits of {path}", "sh", "-c", _READ_HISTORY, "vmferry", path)


def read_evidence(
    answers: Mapping[str, Facts], domain: str, path: str, home: str
) -> dict[str, Evidence]:
    """Return the evidence about each node's file, for a guest that runs on `home`."""
    log, history = log_probe(domain).name, history_probe(path).name
    logs = {
        node: parse_log(facts.outputs.get(log, NO_ANSWER).stdout) for node, facts in answers.items()
    }
    process = trace_back(logs, home)
    return {
        node: Evidence(process, _parse_history(facts.outputs.get(history, NO_ANSWER)))
        for node, facts in answers.items()
    }


def _parse_history(output: ProbeResult) -> FileHistory | None:
    if not output.ok:
        return None
    times, _, rest = output.stdout.partition("\n")
    fixed_at, _, backup = rest.partition("\n")
    try:
        modified_at, touched_at = map(float, times.split())
        return FileHistory(modified_at, touched_at, float(fixed_at or 0), parse_domain(backup))
    except ValueError:
        return None
