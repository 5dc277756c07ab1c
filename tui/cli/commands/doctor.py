"""`vmferry doctor`: is the cluster fit for live migration, and what to change if not."""

from __future__ import annotations

from collections.abc import Sequence

import click

from backends.analysis.moves.mobility import UNKNOWN, Mobility, MobilityKind
from backends.backend import Backend
from backends.doctor.examine import examine
from backends.doctor.mobility import best_mobility
from backends.doctor.text import (
    by_what_was_seen,
    first_fix_lines,
    first_step,
    fix_lines,
    group_findings,
    total,
    verdict,
)
from backends.guest import identify_vm
from backends.model.errors import VmferryError
from backends.model.findings import TROUBLE, Finding, Report, State
from backends.model.text import count_colons
from tui.cli.completion import names_of
from tui.cli.context import run, takes_hosts
from tui.cli.exits import ExitCode
from tui.cli.formats.doctor import report_document
from tui.cli.options import Command
from tui.cli.output import Tone, emit, say
from tui.cli.session import Session

_TONE = {
    State.WRONG: Tone.BAD,
    State.UNKNOWN: Tone.WARNING,
    State.WARNING: Tone.WARNING,
    State.OK: Tone.GOOD,
    State.NOT_USED: Tone.QUIET,
}
_MOST_FIXES = 6
_WIDEST = max(len(state.value) for state in State)


@click.command(
    cls=Command,
    examples={
        "vmferry doctor alpha": "Check the whole cluster",
        "vmferry doctor --vm web1": "List all checks for one VM",
    },
)
@click.option(
    "--vm",
    metavar="VM",
    shell_complete=names_of("vms"),
    help="Check this VM only, and list every check.",
)
@click.option("--json", "as_json", is_flag=True, help="Print the result as one JSON document.")
@takes_hosts
def doctor(session: Session, vm: str | None, as_json: bool) -> int:
    """Check whether VMs can migrate live, and show how to fix anything that prevents it.

    Nothing is changed. The exit code is 0 if nothing is wrong, even if there are warnings. It is 1
    if something is wrong. With --vm, it is also 1 if a move would reboot the VM.
    """
    vm, report, name, mobility = run(_examine(session.connect(session.prepare()), vm))
    findings = report.findings if vm is None else report.of_vm(vm)
    if as_json:
        emit(report_document(findings, cluster=name, vm=vm))
    elif vm is None:
        _show(report)
    else:
        _show_checklist(report, vm, mobility)
    wrong = any(finding.state is State.WRONG for finding in findings)
    return ExitCode.FAILED if wrong else ExitCode.DONE


async def _examine(
    backend: Backend, vm: str | None
) -> tuple[str | None, Report, str | None, Mobility]:
    async with backend:
        if vm is not None:
            await backend.with_domains()
            vm = await identify_vm(backend, vm)
        report, cluster = await examine(backend), backend.cluster
        return vm, report, cluster.name, await _mobility(backend, vm, report) if vm else UNKNOWN


async def _mobility(backend: Backend, vm: str, report: Report) -> Mobility:
    """How the VM can leave its node, according to the scheduler and the doctor's report.

    If the scheduler cannot be asked, the result is `UNKNOWN` with the reason.
    """
    try:
        return best_mobility(backend.cluster, (await backend.preview([vm])).values(), report)
    except VmferryError as error:
        return Mobility(MobilityKind.UNKNOWN, str(error))


def _show(report: Report) -> None:
    if step := first_step(report.findings):
        say(step, Tone.STRONG)
        say("")
    for alike in group_findings(report.findings):
        _show_group(report, alike)
    troubled = {each.topic for each in report.findings if each.state in TROUBLE}
    for state in (State.OK, State.NOT_USED):
        checks = dict.fromkeys(
            f"{each.topic.value} ({each.check})" if state is State.NOT_USED else each.topic.value
            for each in report.findings
            if each.state is state and not (state is State.OK and each.topic in troubled)
        )
        if checks:
            say(f"{state.value}: {', '.join(checks)}", _TONE[state])
    say(total(report.findings), Tone.STRONG)


def _show_group(report: Report, alike: Sequence[Finding]) -> None:
    first = alike[0]
    say(f"{first.state.value.upper()}  {first.topic.value}: {first.check}", _TONE[first.state])
    for seen, where in by_what_was_seen(alike).items():
        places = ", ".join(where)
        if where and count_colons(seen):
            say(f"  {places}:")
            say(f"    {seen}")
        else:
            say(f"  {places}: {seen}" if where else f"  {seen}")
    if first.why:
        say(f"  why: {first.why}")
    lines, left_out = first_fix_lines(report, alike, _MOST_FIXES)
    for line in lines:
        say(f"  {line.bullet}{line}", Tone.QUIET)
    if left_out:
        say(f"  → and {left_out} more like these; --json lists them all", Tone.QUIET)
    say("")


def _show_checklist(report: Report, vm: str, mobility: Mobility) -> None:
    findings = report.of_vm(vm)
    say(f"{vm}: {verdict(findings, mobility)}", Tone.STRONG)
    for finding in sorted(findings, key=lambda each: each.topic.rank):
        where = f"{finding.node}: " if finding.node else ""
        state = finding.state.value.ljust(_WIDEST)
        what = f"{finding.topic.value}, {finding.check}"
        say(f"{state}  {what}: {where}{finding.seen}", _TONE[finding.state])
        if finding.state in TROUBLE:
            indent = " " * (_WIDEST + 2)
            if finding.why:
                say(f"{indent}why: {finding.why}")
            for line in fix_lines(report, [finding]):
                say(f"{indent}{line.bullet}{line}", Tone.QUIET)
    say(total(findings), Tone.STRONG)
