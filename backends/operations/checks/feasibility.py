"""Checks the predicted actions of any operation against what the nodes report.

The scheduler knows neither the storage nor libvirt. `judge_actions` adds both to a plan,
`confirm_facts` comes before its run, and `require_live` before each command that moves a VM.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from backends.analysis.health.sightings import advise_on_sighting, describe_sighting
from backends.analysis.hosts import advise_on_libvirt, find_acting_nodes, why_no_libvirt
from backends.analysis.op_history import last_stopped_on
from backends.analysis.stops import why_start_fences
from backends.backend import Backend
from backends.doctor.advice import (
    are_running_jobs,
    describe_harm,
    failures,
    find_harm,
    in_words,
    list_unchecked,
    why_data_is_lost,
)
from backends.model.cluster import LOST, Cluster
from backends.model.effects import probed_by
from backends.model.errors import GuestBusy, MoveRefused, Refused, VmferryError
from backends.model.findings import Finding, Report, State, Topic
from backends.model.impact import Start
from backends.model.plan import Action, ActionKind, Command, Unchecked
from backends.model.replace import replace
from backends.operations.checks.second_instances import (
    rule_out_second_instances,
    warn_of_second_instances,
)


class Judgement(Struct, frozen=True):
    """The result of checking commands and their actions against the nodes."""

    commands: tuple[Command, ...] = ()
    actions: tuple[Action, ...] = ()
    report: Report = Report(())
    """The doctor's findings, up to date for these actions."""
    refusal: str | None = None
    """Why the commands must not be sent."""
    warnings: tuple[str, ...] = ()
    not_checked: tuple[Unchecked, ...] = ()
    """The questions that the nodes have not answered."""

    @property
    def needs_consent(self) -> bool:
        """Whether the operation may go on only with `--allow-unchecked`."""
        return any(each.needs_consent for each in self.not_checked)


async def judge_actions(
    backend: Backend,
    commands: Sequence[Command],
    actions: Sequence[Action],
    report: Report,
    *,
    is_fresh: bool = False,
    in_turns: bool = False,
) -> Judgement:
    """Check the actions against storage and libvirt. `report`: the doctor's last report.
    `is_fresh`: whether that report was made for this plan. `in_turns`: whether one node is
    emptied after the other."""
    judgement = Judgement(tuple(commands), tuple(actions), report)
    moves = find_moves(backend.cluster, actions)
    probed = {resource for resource, _ in probed_by(commands)}
    try:
        _require_in_place(backend.cluster, (move for move in moves if move.resource not in probed))
        warnings, doubts = await rule_out_second_instances(backend, commands, actions)
    except Refused as error:
        return replace(judgement, refusal=str(error))
    if (fenced := why_start_fences(backend.cluster, actions)) is not None:
        return replace(judgement, refusal=fenced)
    doubts += await _find_stale_starts(backend, actions)
    if moves:
        report = await _update_report(backend, moves, report, is_fresh=is_fresh, in_turns=in_turns)
    losses = filter(None, (why_data_is_lost(report, move) for move in moves))
    return replace(
        judgement,
        report=report,
        refusal="; ".join(losses) or None,
        warnings=(
            *warn_of_second_instances(backend.cluster, commands, actions),
            *warnings,
            *_warn_of_starts(backend.cluster, report, actions),
        ),
        not_checked=(*doubts, *list_unchecked(report, moves)),
    )


async def confirm_facts(
    backend: Backend, judgement: Judgement, *, allow_unchecked: bool = False
) -> None:
    """Repeat a plan's checks for second instances and stale data, just before it is carried out.
    Raises `Refused`."""
    _, doubts = await rule_out_second_instances(backend, judgement.commands, judgement.actions)
    if not allow_unchecked:
        doubts += await _find_stale_starts(backend, judgement.actions)
        require_checked((*judgement.not_checked, *doubts))


async def require_live(
    backend: Backend,
    targets: Mapping[str, str | None],
    report_doubt: Callable[[str, Unchecked], None],
    confirmed: Collection[str] = (),
    *,
    does_not_fit: Collection[str] = (),
    unchecked: Collection[str] = (),
    restarted: Collection[str] = (),
) -> None:
    """Raise `Refused` if fresh checks on the nodes show that migrating these VMs to their targets
    would fail, harm a guest or lose data. Report what could not be checked.

    `confirmed`: the VMs whose migration may fail.
    `restarted`: the VMs that move by a restart, so that no migration can harm them.
    `does_not_fit`: the VMs whose plan says that the target has too little memory.
    `unchecked`: the VMs that may move without an answer about their data. Raises `Refused`.
    """
    wanted = (Action(ActionKind.MIGRATE, vm, target=node) for vm, node in targets.items())
    if not (moves := find_moves(backend.cluster, wanted)):
        return
    _require_in_place(backend.cluster, moves)
    findings = await _update_report(backend, moves, Report(()))
    await _require_no_hung_libvirt(backend, [m for m in moves if m.resource not in confirmed])
    for move in moves:
        if (loss := why_data_is_lost(findings, move)) is not None:
            raise Refused(loss, fix="repair the storage first: see `vmferry doctor`")
    for move in moves:
        vm = move.resource
        if vm not in restarted:
            require_harmless(findings, move)
        if vm not in confirmed:
            _require_no_fault(findings, move, needs_room=vm not in does_not_fit)
        doubts = list_unchecked(findings, [move])
        if vm not in unchecked:
            require_checked(doubts)
        for doubt in doubts:
            report_doubt(vm, doubt)


async def examine_migrations(backend: Backend, actions: Iterable[Action]) -> Report:
    """Ask the nodes about the live migrations among these actions."""
    moves = find_moves(backend.cluster, (a for a in actions if a.kind is ActionKind.MIGRATE))
    return await _update_report(backend, moves, Report(())) if moves else Report(())


def require_harmless(report: Report, action: Action) -> None:
    """Raise `MoveRefused` if this is a live migration that would harm its guest."""
    if harm := find_harm(report, action):
        vm = action.resource
        raise MoveRefused(vm, describe_harm(vm, harm), fix="review the new plan")


async def find_busy(backend: Backend, actions: Iterable[Action]) -> dict[str, GuestBusy]:
    """Ask which of these migrations have to wait for a job, such as a backup."""
    moves = find_moves(backend.cluster, (a for a in actions if a.kind is ActionKind.MIGRATE))
    report = await examine_migrations(backend, moves)
    busy = {}
    for move in moves:
        faults = failures(report, move)
        if faults and are_running_jobs(faults):
            busy[move.resource] = _make_busy_error(move.resource, faults[0])
    return busy


async def require_newest_data(backend: Backend, actions: Iterable[Action]) -> None:
    """Raise `Refused` if a stopped VM would start on a replica that may be stale."""
    require_checked(await _find_stale_starts(backend, actions))


def find_moves(cluster: Cluster, actions: Iterable[Action]) -> tuple[Action, ...]:
    """Return the actions that take a VM to another node, live or by a restart. Recoveries from a
    lost node are left out, since nothing can be checked there."""
    lost = {node.name for node in cluster.nodes if node.state in LOST}
    moves = []
    for action in actions:
        vm = cluster.vm(action.resource)
        if vm is None or not action.target or action.is_blocked:
            continue
        source = action.source or vm.node
        if source is not None and source != action.target and source not in lost:
            moves.append(replace(action, source=source))
    return tuple(moves)


async def _find_stale_starts(backend: Backend, actions: Iterable[Action]) -> tuple[Unchecked, ...]:
    """Check the stopped VMs that would start on another node than their last, and return an entry
    for each whose disk replica there may be outdated."""
    targets = {}
    for action in actions:
        vm = backend.cluster.vm(action.resource)
        if vm is None or not action.revives or not action.target:
            continue
        if vm.node is None and last_stopped_on(vm) != action.target:
            targets[vm.id] = action.target
    if not targets:
        return ()
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.starts import check_starts

    return await check_starts(backend, targets)


async def _update_report(
    backend: Backend,
    moves: Sequence[Action],
    report: Report,
    *,
    is_fresh: bool = False,
    in_turns: bool = False,
) -> Report:
    """Return the doctor's report with fresh results for these migrations. Retry once if a storage
    check gets no answer."""
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.recheck import check_migrations

    targets = {move.resource: move.target or "" for move in reversed(moves)}
    standby = any(node.standby and node.name in targets.values() for node in backend.cluster.nodes)
    try:
        if standby or not is_fresh:
            report = await check_migrations(backend, targets, report, in_turns=in_turns)
        if any(each.needs_consent for each in list_unchecked(report, moves)):
            await backend.wait_for_libvirt(find_acting_nodes(backend.cluster, moves))
            report = await check_migrations(backend, targets, report, patience=2, in_turns=in_turns)
    except VmferryError as error:
        failure = Finding.of_silence(error.what, vms=tuple(targets))
        return replace(report, findings=(failure, *report.findings))
    return report


async def _require_no_hung_libvirt(backend: Backend, moves: Sequence[Action]) -> None:
    """Raise `Refused` if libvirt hangs on a node that takes part in these moves."""
    names = find_acting_nodes(backend.cluster, moves)
    cluster = await backend.wait_for_libvirt(names)
    for node in cluster.nodes:
        if node.name in names and node.hypervisor.is_hung:
            why = f"{why_no_libvirt(cluster, node.name)}: the migration would fail"
            raise Refused(f"{why}. {advise_on_libvirt(cluster, node.name)}")


def _require_in_place(cluster: Cluster, moves: Iterable[Action]) -> None:
    """Raise `Refused` if libvirt has found a moving guest elsewhere than Pacemaker has it."""
    for move in moves:
        if (vm := cluster.vm(move.resource)) is not None and vm.found_on:
            raise Refused(describe_sighting(vm), fix=advise_on_sighting(cluster, vm))


def require_checked(doubts: Iterable[Unchecked]) -> None:
    """Raise `Refused` if a guest's data depends on one of these unanswered questions."""
    if grave := dict.fromkeys(str(each) for each in doubts if each.needs_consent):
        raise Refused(
            f"a guest's data may be at risk, because this was not checked: {'; '.join(grave)}",
            fix="try again, or use --allow-unchecked to continue without these checks",
        )


def _require_no_fault(report: Report, move: Action, *, needs_room: bool) -> None:
    """Raise `MoveRefused` if the report shows that this migration would fail, or `GuestBusy` if it
    only has to wait for a job. A lack of memory counts only with `needs_room`."""
    vm = move.resource
    faults = [each for each in failures(report, move) if each.topic is not Topic.MEMORY]
    if needs_room:
        for each in report.affecting(vm):
            if each.topic is Topic.MEMORY and each.state in (State.WRONG, State.WARNING):
                faults.append(each)
    if not faults:
        return
    fault = faults[0]
    if are_running_jobs(faults):
        raise _make_busy_error(vm, fault)
    where = f" on {fault.node}" if fault.node else ""
    fixes = [line for fix in report.fixes(fault) for line in fix.lines]
    raise MoveRefused(
        vm,
        f"the migration of {vm} to {move.target} would fail: {fault.seen}{where}; {fault.why}",
        fix=fixes[0] if len(fixes) == 1 else f"see `vmferry doctor --vm {vm}`",
    )


def _make_busy_error(vm: str, job: Finding) -> GuestBusy:
    """Return the refusal of a migration that has to wait for a job, such as a backup."""
    what = f"{vm} cannot migrate while {job.seen}"
    return GuestBusy(vm, what, fix="wait for it to end, then try again")


def _warn_of_starts(cluster: Cluster, report: Report, actions: Sequence[Action]) -> Iterator[str]:
    """Warn of VMs that move by a restart and may fail to start on their target. Skip targets where
    Pacemaker also starts other resources, which may supply what is missing."""
    prepared = {action.target for action in actions if cluster.vm(action.resource) is None}
    for move in find_moves(cluster, actions):
        if move.kind is not ActionKind.MIGRATE and move.target not in prepared:
            way = (move.resource, move.source, move.target or "")
            for fault in (*report.start_failures(*way), *report.restart_doubts(*way)):
                if fault.impact.start is Start.FAILS or fault.state is State.WRONG:
                    yield f"{move.resource} may not start on {move.target}: {in_words(fault)}"
