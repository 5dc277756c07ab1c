"""Finds what a VM lacks in the CIB to migrate live, and what would remain to be done.

The doctor examines the VM as it would be afterwards, since each fix shows it more.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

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
from backends.model.record import ALLOW_MIGRATE
from backends.operations.planning.proposal import Level, Remark
from backends.operations.workflows.fixes.catalog import warn_of_pcs
from backends.operations.workflows.fixes.habits import list_peers, usual_options, usual_timeout
from backends.pacemaker.cib.edits import edited

_TIMEOUTS = (Code.MIGRATION_TIMEOUT, Code.ARRIVAL_TIMEOUT, Code.STOP_TIMEOUT)
_OF_TRANSPORT = (Code.TRANSPORT, Code.NO_TLS)
_MOST_ADVICE = 3


class Fitting(Struct, frozen=True):
    """The changes that make a VM fit to migrate live, and what they leave open."""

    settings: tuple[Command, ...]
    """Changes of the resource that need no restart."""
    constraints: tuple[Command, ...]
    """The orders and colocations to add."""
    obstacle: str | None
    """Why it could not migrate live even so. It then gets no `allow-migrate`, with which a standby
    would fail instead of restarting it in good order."""
    remaining: tuple[Remark, ...]
    """What the operator has to fix by hand."""
    warnings: tuple[str, ...]
    not_checked: tuple[str, ...]
    context: CheckContext
    report: Report
    """The doctor's findings on the VM with the fixes that were tried."""


async def plan_fitting(backend: Backend, cib: bytes, vm: VM, like: str | None = None) -> Fitting:
    """Plan the settings and constraints that the VM needs to migrate live. `like`: the only VM to
    copy settings from. Raises `BadAnswer`."""

    async def examine(*edits: Command) -> tuple[CheckContext, Report]:
        """Run the doctor on the VM as it would be after these edits."""
        changed = await run_in_thread(edited, cib, edits)
        return await examine_vm(backend, changed, vm, is_new=backend.cluster.vm(vm.id) is None)

    configuration = await run_in_thread(parse_configuration, cib, backend.agents)
    own = configuration.resources[vm.id]
    peers = [r for r in list_peers(backend.cluster, configuration, vm.id) if like in (None, r.id)]
    allow = []
    if own.allow_migrate is False:
        allow.append(resource_commands.set_meta(vm.id, ALLOW_MIGRATE, "true"))
    timeouts = _list_harmless(_add_missing_timeouts(own, peers))
    context, report = await examine(*allow, *timeouts)

    found = report.affecting(vm.id)
    is_stopped = context.is_stopped(vm.id)
    timeouts += _list_fixes(found, _TIMEOUTS)
    constraints = _list_fixes(found, (Code.ORDER, Code.COLOCATION))
    transport = _list_fixes(found, _OF_TRANSPORT, is_stopped=is_stopped)
    options = []
    if allow or transport:
        options = _copy_usual_options(own, peers, found, is_stopped=is_stopped)
    if options or any(map(_is_fixable_fault, found)):
        context, report = await examine(*allow, *timeouts, *transport, *options, *constraints)

    connects = is_seen_to_work(context, context.configuration.resources[vm.id])
    obstacle = _find_obstacle(context, report, vm, connects=connects)
    # The timeouts come first, because they may create the operation that the others name.
    settings = list(timeouts)
    if connects:
        settings += transport
    if not obstacle:
        settings += options + allow
    planned = {*settings, *constraints}
    if obstacle and (allow or context.new_vm):
        planned.add(resource_commands.set_meta(vm.id, ALLOW_MIGRATE, "false"))
    left = _list_unfixed(context, report.affecting(vm.id), planned)
    unchecked = (each for each in report.affecting(vm.id) if each.state is State.UNKNOWN)
    return Fitting(
        settings=tuple(settings),
        constraints=tuple(constraints),
        obstacle=obstacle,
        remaining=tuple(_describe_remaining(report, left)),
        warnings=tuple(_warn_of_settings(settings)),
        not_checked=tuple(dict.fromkeys(map(in_words, unchecked))),
        context=context,
        report=report,
    )


def _is_fixable_fault(finding: Finding) -> bool:
    """Return whether something is wrong for which the doctor has a command."""
    return finding.state is State.WRONG and any(fix.command for fix in finding.fixes)


def _list_unfixed(
    context: CheckContext, findings: Iterable[Finding], planned: Collection[Command]
) -> list[Finding]:
    """Return the doctor's findings that neither the planned commands nor another part of the plan
    deals with."""
    unfixed = []
    for finding in findings:
        if any(fix.command in planned for fix in finding.fixes):
            continue
        if context.new_vm and finding.impact.start is Start.LOSES_STATE:
            continue  # `adopt` shows the steps for it.
        if finding.code is Code.DRIFT:
            continue  # The plan shows the update of the definition.
        unfixed.append(finding)
    return unfixed


def _list_fixes(
    findings: Iterable[Finding], codes: Collection[Code], *, is_stopped: bool = False
) -> list[Command]:
    """Return the commands that fix the findings with these codes, and restart no guest."""
    fixes: list[Fix] = []
    for finding in findings:
        if finding.code in codes:
            fixes += finding.fixes
    return _list_harmless(fixes, is_stopped=is_stopped)


def _list_harmless(fixes: Iterable[Fix], *, is_stopped: bool = False) -> list[Command]:
    """Return the commands of these fixes, each once, without those that would restart a guest."""
    return [
        *dict.fromkeys(f.command for f in fixes if f.command and (is_stopped or not f.restarts))
    ]


def _add_missing_timeouts(own: Resource, peers: Sequence[Resource]) -> Iterator[Fix]:
    """Yield fixes that give `migrate_to` and `migrate_from` the other VMs' usual timeout, where
    they have none."""
    for name in ("migrate_to", "migrate_from"):
        if "timeout" not in own.operations[name]:
            yield from set_operation(own, name, timeout=usual_timeout(peers, name))


def _copy_usual_options(
    own: Resource, peers: Sequence[Resource], found: Sequence[Finding], *, is_stopped: bool
) -> list[Command]:
    """Return the commands that copy the peers' `migrate_options`. `--unsafe` disables libvirt's
    disk check, so it is copied only if the doctor's disk check has passed."""
    options = usual_options(peers)
    if not options or "migrate_options" in own.parameters:
        return []
    have_passed = any(each.code is Code.DISKS and each.state is State.OK for each in found)
    are_shared = have_passed and not any(each.doubts_storage for each in found)
    if "--unsafe" in options and not are_shared:
        return []
    fixes = set_for_migrations(own, "migrate_options", options, is_stopped=is_stopped)
    return _list_harmless(fixes, is_stopped=is_stopped)


def _find_obstacle(context: CheckContext, report: Report, vm: VM, *, connects: bool) -> str | None:
    """Return why the VM cannot migrate live. A fault on only some targets counts if it would harm
    the guest."""
    if context.configuration.resources[vm.id].allow_migrate is not True:
        return "a rule or a shared set of attributes decides its allow-migrate"
    if not (targets := context.targets(vm.id)):
        return "no other node may run it"
    fault = _find_decisive_fault(report, vm, targets)
    if fault is not None:
        return in_words(fault)
    for each in report.unchecked.affecting(vm.id):
        if each.doubts_storage:
            return f"not checked: {in_words(each)}"
    return None if connects else "no working migration transport was found"


def _find_decisive_fault(report: Report, vm: VM, targets: Sequence[str]) -> Finding | None:
    """Return the doctor's finding that rules out live migration: a lasting fault that would harm
    the guest, or else the first fault if every target has one."""
    faults = [each for each in report.affecting(vm.id) if each.hinders and not each.passes]
    # The disks come first: what else is missing may be on the same file system.
    faults.sort(key=lambda each: (each.cause is not None, each.topic is not Topic.STORAGE))
    for fault in faults:
        if fault.effect is Effect.HARMS:
            return fault
    first_faults = []
    for node in targets:
        on_the_way = [each for each in faults if each.is_between(vm.node or "", node)]
        if not on_the_way:
            return None  # It can migrate there.
        first_faults.append(on_the_way[0])
    return first_faults[0]


def _is_warning_of_vm(finding: Finding) -> bool:
    """Return whether a finding is worth showing in the plan for one VM. Leave out what concerns the
    whole cluster, and what the plan of each move deals with."""
    is_own = bool(finding.vm or finding.concerns) and not finding.in_plan
    return finding.state is not State.UNKNOWN and (is_own or bool(finding.impact.lost))


def _describe_remaining(report: Report, left: Iterable[Finding]) -> Iterator[Remark]:
    """Yield the lines about the findings that are left to the operator, with the doctor's
    advice."""
    for group in group_findings(each for each in left if each.hinders or _is_warning_of_vm(each)):
        lines, more = first_fix_lines(report, group, _MOST_ADVICE)
        if group[0].hinders:
            label = "fix by hand" if lines else "the doctor found"
            yield Remark(f"{label}: {in_words(group[0])}; {group[0].why}", Level.CAUTION)
        else:
            for each in {each.seen: each for each in group}.values():
                yield Remark(f"the doctor found: {in_words(each)}; {each.why}", Level.CAUTION)
        yield from (Remark(f"{line.bullet}{line}") for line in lines)
        if more:
            yield Remark(f"→ and {more} more like these")


def _warn_of_settings(settings: Sequence[Command]) -> Iterator[str]:
    """Yield the drawbacks of these settings, such as a transport without encryption."""
    yield from warn_of_pcs(settings)
    for name, value in (pair for each in settings for pair in each.meaning.settings):
        if (name, value) == (TRANSPORT, "tcp"):
            yield (
                "the tcp transport is not encrypted. Even with ssh or tls, the guest's memory is "
                "sent unencrypted unless migrate_options has --tls, or --p2p --tunnelled"
            )
        if name == "migrate_options" and "--unsafe" in (value or ""):
            yield "like the other VMs, it gets --unsafe, which disables libvirt's disk safety check"
