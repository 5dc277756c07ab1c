"""Finds what a VM lacks in the CIB to migrate live, and what would remain to be done.

The doctor examines the VM as it would be afterwards, since each fix shows it more.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.doctor.advice import in_words
from backends.doctor.checks.network.alternatives import TRANSPORT, is_seen_to_work
from backends.doctor.checks.resource.fixes import set_for_migrations, set_operation
from backends.doctor.context import CheckContext
from backends.doctor.examine import examine_vm
from backends.doctor.resources import Resource, parse_configuration
from backends.doctor.text import first_fix_lines, group_findings
from backends.model.cluster import VM
from backends.model.commands import resource_commands
from backends.model.findings import Code, Finding, Fix, Report, State, Topic
from backends.model.impact import Effect, Start
from backends.model.plan import Command
from backends.operations.planning.proposal import Level, Remark
from backends.operations.workflows.fixes.catalog import warn_of_pcs
from backends.operations.workflows.fixes.habits import list_peers, usual_options, usual_timeout
from backends.pacemaker.cib.edits import edited
from backends.pacemaker.cib.reversal import ALLOW_MIGRATE

_TIMEOUTS = (Code.MIGRATION_TIMEOUT, Code.ARRIVAL_TIMEOUT, Code.STOP_TIMEOUT)
_OF_TRANSPORT = (Code.TRANSPORT, Code.NO_TLS)
_MOST_ADVICE = 3


class Fitting(Struct, frozen=True):
    settings: tuple[Command, ...]
    """Of the resource. None of them restarts it."""
    constraints: tuple[Command, ...]
    obstacle: str | None
    """Why it could not migrate live even so. It then gets no `allow-migrate`, with which a standby
    would fail instead of restarting it in good order."""
    remaining: tuple[Remark, ...]
    warnings: tuple[str, ...]
    not_checked: tuple[str, ...]
    context: CheckContext
    report: Report


async def plan_fitting(backend: Backend, cib: bytes, vm: VM, like: str | None = None) -> Fitting:
    """Plan the settings and constraints that the VM needs to migrate live. `like`: the only VM to
    copy settings from. Raises `BadAnswer`."""

    async def examine(*edits: Command) -> tuple[CheckContext, Report]:
        changed = await run_in_thread(edited, cib, edits)
        return await examine_vm(backend, changed, vm, is_new=backend.cluster.vm(vm.id) is None)

    configuration = await run_in_thread(parse_configuration, cib, backend.agents)
    own = configuration.resources[vm.id]
    peers = [r for r in list_peers(backend.cluster, configuration, vm.id) if like in (None, r.id)]
    allow = (
        [resource_commands.set_meta(vm.id, ALLOW_MIGRATE, "true")]
        if own.allow_migrate is False
        else []
    )
    timeouts = _harmless(_missing_timeouts(own, peers))
    context, report = await examine(*allow, *timeouts)

    found = report.affecting(vm.id)
    timeouts += _fixes(each for each in found if each.code in _TIMEOUTS)
    constraints = _fixes(each for each in found if each.code in (Code.ORDER, Code.COLOCATION))
    is_stopped = context.is_stopped(vm.id)
    ways = (fix for each in found if each.code in _OF_TRANSPORT for fix in each.fixes)
    transport = _harmless(ways, is_stopped=is_stopped)
    options = _usual_options(own, peers, found, is_stopped=is_stopped) if allow or transport else []
    if (
        any(fix.command for each in found if each.state is State.WRONG for fix in each.fixes)
        or options
    ):
        context, report = await examine(*allow, *timeouts, *transport, *options, *constraints)

    connects = is_seen_to_work(context, context.configuration.resources[vm.id])
    obstacle = _find_obstacle(context, report, vm, connects=connects)
    # The timeouts come first, because they may create the operation that the others name.
    settings = (
        *timeouts,
        *(transport if connects else ()),
        *(() if obstacle else (*options, *allow)),
    )
    planned = {*settings, *constraints}
    if obstacle and (allow or context.new_vm):
        planned.add(resource_commands.set_meta(vm.id, ALLOW_MIGRATE, "false"))
    left = [
        each
        for each in report.affecting(vm.id)
        if not any(fix.command in planned for fix in each.fixes)
        if not (context.new_vm and each.impact.start is Start.LOSES_STATE)  # `adopt` has the steps
        if each.code is not Code.DRIFT  # the plan shows its update
    ]
    unchecked = (each for each in report.affecting(vm.id) if each.state is State.UNKNOWN)
    return Fitting(
        settings,
        tuple(constraints),
        obstacle,
        tuple(_describe_remaining(report, left)),
        tuple(_warn(settings)),
        tuple(dict.fromkeys(map(in_words, unchecked))),
        context,
        report,
    )


def _fixes(findings: Iterable[Finding]) -> list[Command]:
    return _harmless(fix for each in findings for fix in each.fixes)


def _harmless(fixes: Iterable[Fix], *, is_stopped: bool = False) -> list[Command]:
    return [
        *dict.fromkeys(f.command for f in fixes if f.command and (is_stopped or not f.restarts))
    ]


def _missing_timeouts(own: Resource, peers: Sequence[Resource]) -> Iterator[Fix]:
    for name in ("migrate_to", "migrate_from"):
        if "timeout" not in own.operations[name]:
            yield from set_operation(own, name, timeout=usual_timeout(peers, name))


def _usual_options(
    own: Resource, peers: Sequence[Resource], found: Sequence[Finding], *, is_stopped: bool
) -> list[Command]:
    """Return the commands that copy the peers' `migrate_options`. `--unsafe` disables libvirt's
    disk check, so it is copied only if the doctor's disk check has passed."""
    options = usual_options(peers)
    have_passed = any(each.code is Code.DISKS and each.state is State.OK for each in found)
    are_shared = have_passed and not any(each.doubts_storage for each in found)
    if (
        not options
        or "migrate_options" in own.parameters
        or ("--unsafe" in options and not are_shared)
    ):
        return []
    fixes = set_for_migrations(own, "migrate_options", options, is_stopped=is_stopped)
    return _harmless(fixes, is_stopped=is_stopped)


def _find_obstacle(context: CheckContext, report: Report, vm: VM, *, connects: bool) -> str | None:
    """Return why the VM cannot migrate live. A fault on only some targets counts if it would harm
    the guest."""
    if context.configuration.resources[vm.id].allow_migrate is not True:
        return "a rule or a shared set of attributes decides its allow-migrate"
    if not (targets := context.targets(vm.id)):
        return "no other node may run it"
    faults = [each for each in report.affecting(vm.id) if each.hinders and not each.passes]
    # The disks come first: what else is missing may be on the same file system.
    faults.sort(key=lambda each: (each.cause is not None, each.topic is not Topic.STORAGE))
    by_target = [[f for f in faults if f.is_between(vm.node or "", node)] for node in targets]
    harms = [each for each in faults if each.effect is Effect.HARMS]
    if harms or all(by_target):
        return in_words((harms or by_target[0])[0])
    for each in report.unchecked.affecting(vm.id):
        if each.doubts_storage:
            return f"not checked: {in_words(each)}"
    return None if connects else "no transport is seen to work"


def _is_warning_of_vm(finding: Finding) -> bool:
    """Leave out what concerns the whole cluster, and what the plan of each move deals with."""
    is_own = bool(finding.vm or finding.concerns) and not finding.in_plan
    return finding.state is not State.UNKNOWN and (is_own or bool(finding.impact.lost))


def _describe_remaining(report: Report, left: Iterable[Finding]) -> Iterator[Remark]:
    for group in group_findings(each for each in left if each.hinders or _is_warning_of_vm(each)):
        lines, more = first_fix_lines(report, group, _MOST_ADVICE)
        if group[0].hinders:
            yield Remark(f"left to you: {in_words(group[0])}", Level.CAUTION)
        else:
            for each in {each.seen: each for each in group}.values():
                yield Remark(f"the doctor: {in_words(each)}; {each.why}", Level.CAUTION)
        yield from (Remark(f"{line.bullet}{line}") for line in lines)
        if more:
            yield Remark(f"→ and the like in {more} more places")


def _warn(settings: Sequence[Command]) -> Iterator[str]:
    yield from warn_of_pcs(settings)
    for name, value in (pair for each in settings for pair in each.meaning.settings):
        if (name, value) == (TRANSPORT, "tcp"):
            yield "the transport tcp is not encrypted"
        if name == "migrate_options" and "--unsafe" in (value or ""):
            yield "like the other VMs it gets --unsafe, which turns libvirt's check of disks off"
