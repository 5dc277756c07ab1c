"""Proposes to remove the constraints that moves have left on a VM."""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.constraints import clearing_all, why_on_purpose
from backends.analysis.health.assessment import confined_by_bans
from backends.analysis.moves.batches import with_history_cleared
from backends.doctor.advice import why_bans_protect
from backends.journal.store import constraint_times
from backends.model.audit import PlannedMoves
from backends.model.cluster import VM, ConstraintKind
from backends.model.errors import Refused
from backends.model.text import all_of, moment_text
from backends.operations.core.completion import complete, with_report
from backends.operations.core.proposal import Context, Level, Proposal, Remark, describe_actions
from backends.operations.core.simulation import predict_side_effects
from backends.operations.core.spec import OperationSpec
from backends.operations.core.steps import ProgressCallback, require_vm
from backends.operations.move.run import clear, finish_clear


async def propose_clear(context: Context, name: str) -> Proposal[VM]:
    """Raises `Unknown`, and `Refused` while a move needs the constraints."""
    backend = context.backend
    vm = require_vm(backend.cluster, name)
    _require_at_rest(context, vm)
    if any(constraint.kind is ConstraintKind.BAN for constraint in vm.constraints):
        context = await with_report(context)
    commands = clearing_all(vm)
    actions = await predict_side_effects(backend, commands)
    cluster = backend.cluster
    protective = tuple(why_bans_protect(vm, context.report.findings if context.report else ()))
    migrating = ", ".join(migration.vm for migration in cluster.migrations)
    refusal = f"a migration is running ({migrating}), and a change now could restart its guest"
    draft = Proposal(
        context=context,
        plan=vm,
        run=_run,
        name=name,
        title=f"Remove the leftover constraints of {name}",
        label="Remove anyway" if protective else "Remove",
        doing=f"removing the constraints of {name}",
        commands=with_history_cleared(commands, cluster, actions),
        actions=actions,
        audited=PlannedMoves({}, commands),
        version=cluster.version,
        effects=(
            *describe_actions(cluster, actions),
            *_describe_constraints(context, vm),
            *(Remark(each.text, Level.CAUTION) for each in confined_by_bans(cluster, [vm])),
        ),
        warnings=(*protective, *_deliberate(vm)),
        refusal=refusal if migrating else None,
    )
    return await complete(draft)


def _require_at_rest(context: Context, vm: VM) -> None:
    cluster = context.backend.cluster
    if (other := context.journal.running_elsewhere(cluster, vm.id)) is not None:
        raise Refused(
            f"a running vmferry is still working on it ({other.kind})",
            where=vm.id,
            fix="it removes the constraint itself; nothing was changed",
        )
    if cluster.migration(vm.id) is not None:
        raise Refused(
            "it is being migrated: removing the constraint now could restart its guest",
            where=vm.id,
            fix="wait until it has arrived; nothing was changed",
        )


def _describe_constraints(context: Context, vm: VM) -> Iterator[Remark]:
    cluster = context.backend.cluster
    times = constraint_times(context.journal, cluster)
    for each in vm.constraints:
        where = f" {each.node}" if each.node else ""
        until = f", until {each.expires}" if each.expires else ""
        at = f", set at {moment_text(times[each.id], cluster.taken_at)}" if each.id in times else ""
        yield Remark(f"{each.id}: {each.kind.value}{where}{until}{at}")


def _deliberate(vm: VM) -> Iterator[str]:
    by_reason: dict[str, list[str]] = {}
    for constraint in vm.constraints:
        if (why := why_on_purpose(vm, constraint)) is not None:
            by_reason.setdefault(why, []).append(constraint.id)
    for why, ids in by_reason.items():
        yield f"{all_of(ids)} may have been set on purpose: {why}"


async def _run(proposal: Proposal[VM], report: ProgressCallback) -> None:
    context = proposal.context
    await clear(context.backend, proposal.name, context.journal, report, shown=proposal.actions)


CLEAR = OperationSpec(
    ("clear",),
    lambda intent: f"removing the constraints of {intent.vm}",
    finish_clear,
    resumes_unsent=False,
    undo="vmferry did not record the constraints that it removed",
)
