"""Asks the cluster's own scheduler what it would do if an operation of a live migration failed."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model.errors import BadAnswer
from backends.model.plan import Action, Command, FailedOperation
from backends.pacemaker.scheduler.moves import commands_request, parse_runs, script_with_jobs

_SCRIPT = script_with_jobs(r"""
cat >"$dir/cib" || exit
job() {
  crm_simulate -p -S -F "$1=1" -O "$dir/$begun.after" <"$dir/cib" >/dev/null
  simulate -R <"$dir/$begun.after"
}
for operation; do begin "$operation"; done
""")
"""For a POSIX shell. Each argument is an operation that fails, in the form of `crm_simulate
--op-fail`. The first run ends with the failure, and the second one shows the response to it."""


def request(
    cib: bytes, commands: Sequence[Command], failures: Sequence[FailedOperation]
) -> tuple[tuple[str, ...], bytes]:
    """The command and its stdin that predict what would follow if, after these commands, one of
    these operations failed. Raises `BadAnswer`."""
    _, changed = commands_request(cib, commands)
    names = (f"{each.vm}_{each.task}_0@{each.node}" for each in failures)
    return ("sh", "-c", _SCRIPT, "vmferry", *names), changed


def parse(
    answer: bytes, stderr: bytes, failures: Sequence[FailedOperation]
) -> dict[FailedOperation, tuple[Action, ...]]:
    """The scheduler's response to each failure. Raises `CommandFailed` or `BadAnswer`."""
    responses = parse_runs(answer, stderr)
    if len(responses) != len(failures):
        raise BadAnswer("crm_simulate did not return a result for every failure")
    return dict(zip(failures, responses, strict=True))
