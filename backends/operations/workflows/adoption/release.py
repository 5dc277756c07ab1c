"""Takes a VM out of Pacemaker. Its guest runs on as a domain that libvirt has defined."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping

from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.analysis.health.leftovers import require_readable
from backends.analysis.op_history import last_stopped_on
from backends.analysis.states import standing_text
from backends.backend import Backend
from backends.doctor.evidence import history_probe, log_probe, read_evidence
from backends.domain.comparison import Difference, compare
from backends.domain.origins import Evidence, Origin, find_origins
from backends.domain.parser import parse_domain
from backends.domain.update import pin_identity, update_definition
from backends.journal.format import End
from backends.journal.intents import ReleaseIntent
from backends.model.cluster import VM, Cluster, VMState
from backends.model.commands import definition_commands, edit_marks, guest_commands
from backends.model.errors import CommandFailed, NotPermitted, Refused, VmferryError, WorkflowFailed
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.completion import complete
from backends.operations.planning.proposal import (
    Briefing,
    Context,
    Level,
    Proposal,
    Remark,
    Stakes,
    Work,
    describe_actions,
)
from backends.operations.planning.spec import OperationSpec, PastAction
from backends.operations.progress import Stage
from backends.operations.sending.run import Run
from backends.operations.states import require_vm
from backends.operations.workflows.adoption.removal import (
    finish_removal,
    list_detachments,
    list_forgetting,
    read_removal,
)
from backends.operations.workflows.adoption.survey import (
    Presence,
    list_present,
    locate_guest,
    survey,
)
from backends.operations.workflows.fixes.live_migration import why_harmful
from backends.pacemaker.cib.references import Removal

_AT_REST = (VMState.RUNNING, VMState.PAUSED, VMState.STOPPED)
_ALONE = (
    "afterwards, nothing will start, restart or move the VM. vmferry does not enable libvirt's "
    "autostart, and a standby takes away any storage that Pacemaker provides"
)
_FINAL = (
    "this cannot be undone: `adopt` creates a new resource, without the old settings and "
    "constraints"
)


class Release(Struct, frozen=True):
    """The plan to delete a VM's resource, and leave its domain to libvirt."""

    intent: ReleaseIntent
    removal: Removal
    definition: tuple[Command, ...]
    """The command that defines the domain, unless libvirt has the right definition already."""
    path: str
    """The VM's config file."""


async def propose_release(
    context: Context, name: str, undoes: float | None = None
) -> Proposal[Release]:
    """Propose to take a VM out of Pacemaker without touching its guest. Also finishes a release
    that somebody has abandoned. Raises `Unknown` and `Refused`."""
    backend, cluster = context.backend, context.backend.cluster
    vm, removal = require_vm(cluster, name), await read_removal(backend, name)
    _require_at_rest(cluster, vm, removal)
    if vm.domain is None:
        raise Refused(f"the domain name of {name} is unknown")
    path = await _read_config_path(backend, name)
    found = await survey(backend, list_present(cluster), vm.domain, path)
    node = _choose_node(vm, found, removal)
    there = found[node]
    intent = ReleaseIntent(
        name=name, domain=vm.domain, node=node, is_running=there.is_running, undoes=undoes
    )
    xml = await _choose_definition(backend, intent, path, there)
    plan = Release(intent, removal, _list_definition(intent, path, there, xml), path)
    steps = (
        *plan.definition,
        *list_detachments(name, removal),
        *list_forgetting(cluster, name),
        *edit_marks.together("delete", removal.deletions),
    )
    actions = await predict_side_effects(backend, steps)
    draft = Proposal(
        context=context,
        plan=plan,
        run=_run_release,
        name=name,
        title=f"Release {name} from Pacemaker",
        label="Release",
        doing=_describe_release(intent),
        work=Work(commands=steps, actions=actions, version=cluster.version),
        briefing=Briefing(
            effects=(*_describe_plan(plan, path), *describe_actions(cluster, actions)),
            warnings=(*_list_differences(there, xml, path), _ALONE, _FINAL),
        ),
        stakes=Stakes(dead=intent.consented),
        refusal=why_harmful(cluster, actions),
    )
    return await complete(draft)


def _require_at_rest(cluster: Cluster, vm: VM, removal: Removal, own: str | None = None) -> None:
    """Raise `Refused` while Pacemaker or another operation works on the VM. `own`: the id of the
    calling run, which does not count."""
    require_readable(cluster, vm.id)
    for each in cluster.records:
        if vm.id in (each.resource, each.cause) and each.run != own and not each.is_abandoned:
            raise Refused(f"an operation on {vm.id} by {each.by} has not finished")
    if not removal.has_begun and (vm.state not in _AT_REST or cluster.migration(vm.id)):
        raise Refused(standing_text(vm), fix="release it once it is either running or stopped")


async def _read_config_path(backend: Backend, name: str) -> str:
    """Return the path of the VM's config file. Raises `Refused` for a guest node, or another
    hypervisor."""
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.resources import parse_vms

    read = await run_in_thread(parse_vms, await backend.configuration(), [name], backend.agents)
    own = read.resources[name]
    if node := own.meta.get("remote-node"):
        raise Refused(f"{name} is the guest node {node}", fix="remove that node first")
    if own.parameters.get("hypervisor", guest_commands.LIBVIRT_URI) != guest_commands.LIBVIRT_URI:
        raise Refused(f"only domains of {guest_commands.LIBVIRT_URI} can be released")
    return own.config or ""


def _choose_node(vm: VM, found: Mapping[str, Presence], removal: Removal) -> str:
    """Return the node that keeps the domain: where it runs, or else preferably where it ran last.
    Raises `Refused` if libvirt contradicts Pacemaker, or no node has a definition."""
    running = tuple(node for node, there in found.items() if there.is_running)
    if len(running) > 1 or (running != vm.nodes and not removal.has_begun):
        seen = f"libvirt runs {vm.domain} on {all_of(running) if running else 'no node'}"
        raise Refused(f"{standing_text(vm)}, but {seen}", fix="see `vmferry status`")
    if running:
        return running[0]
    able = [node for node, there in found.items() if there.is_defined or there.file]
    if not able:
        raise Refused(f"no node has a definition of {vm.domain}")
    last = last_stopped_on(vm)
    return last if last is not None and last in able else able[0]


async def _choose_definition(
    backend: Backend, intent: ReleaseIntent, path: str, there: Presence
) -> str:
    """Return the XML that the released domain keeps in libvirt: as a rule the resource's config
    file, updated to match the running guest."""
    file, defined = parse_domain(there.file), parse_domain(there.xml)
    if defined is None:
        return there.file or ""
    if file is None or file.name != intent.domain:
        return update_definition(there.xml, there.live_xml)
    if not there.is_running and any(each.is_overlay for each in compare(defined, file)):
        return there.xml  # the file is older than a snapshot
    xml = pin_identity(file.xml, there.live_xml or there.xml)
    edits = await _find_edits(backend, intent, path, xml, there.live_xml)
    return update_definition(xml, there.live_xml, edits)


async def _find_edits(
    backend: Backend, intent: ReleaseIntent, path: str, xml: str, live_xml: str
) -> list[Difference]:
    """Return the differences between the running guest and its config file that are known to come
    from an edit of the file."""
    guest, file = parse_domain(live_xml), parse_domain(xml)
    if guest is None or file is None or not any(each.lost for each in compare(guest, file)):
        return []
    probes = (log_probe(intent.domain), history_probe(path))
    answers = await backend.examine(dict.fromkeys(list_present(backend.cluster), probes))
    evidence = read_evidence(answers, intent.domain, path, intent.node).get(intent.node, Evidence())
    origins = find_origins(guest, file, evidence)
    return [each for each, origin in origins.items() if origin is Origin.FILE]


def _list_definition(
    intent: ReleaseIntent, path: str, there: Presence, xml: str
) -> tuple[Command, ...]:
    """Return the command that gives libvirt this definition, unless it has it already."""
    if there.is_defined and xml.strip() == there.xml.strip():
        return ()
    if xml == there.file:
        return (definition_commands.define(intent.domain, intent.node, path),)
    how = "from the running guest" if there.is_running else f"from {path}"
    return (definition_commands.define_xml(intent.domain, intent.node, xml, how),)


def _list_differences(there: Presence, xml: str, path: str) -> Iterator[str]:
    """Yield a warning for each difference between the released domain's `xml` and the running
    guest, the config file, or libvirt's present definition."""
    others = {
        "the running guest": there.live_xml,
        path: there.file,
        "libvirt's current definition": there.xml if there.is_defined else None,
    }
    chosen, own = parse_domain(xml), "the released domain's definition"
    for name, other_xml in others.items():
        if chosen is None or (other := parse_domain(other_xml)) is None:
            continue
        # What libvirt has filled in goes first.
        if name == path:
            yield from (each.describe(name, own) for each in compare(chosen, other))
        else:
            yield from (each.describe(own, name) for each in compare(other, chosen))


def _describe_plan(plan: Release, path: str) -> Iterator[Remark]:
    """Yield the plan's lines on what becomes of the guest, its definition and its resource."""
    intent = plan.intent
    if dependents := plan.removal.dependents:
        text = f"these resources will no longer depend on {intent.name}: {', '.join(dependents)}"
        yield Remark(text, Level.CAUTION)
    state = "keeps running" if intent.is_running else "stays shut off"
    yield Remark(f"{intent.domain} {state} on {intent.node}", Level.GOOD)
    if not plan.definition:
        unused = f", and does not read {path}" if path else ""
        yield Remark(f"libvirt on {intent.node} keeps its current definition{unused}")
    yield from (Remark(each.purpose) for each in (*plan.definition, *plan.removal.detachments))
    yield Remark(f"delete the resource {intent.name}{f'; {path} stays' if path else ''}")


async def _run_release(proposal: Proposal[Release], run: Run) -> None:
    """Define the domain in libvirt, make the VM unmanaged, and delete its resource."""
    plan, intent = proposal.plan, proposal.plan.intent
    edits = list_detachments(intent.name, plan.removal)

    async def require_as_planned() -> None:
        """Raise `Refused` if the VM is busy, or its node or constraints differ from the plan."""
        now, vm = await read_removal(run.backend, intent.name), require_vm(run.cluster, intent.name)
        _require_at_rest(run.cluster, vm, now, run.life.run)
        is_there = vm.node == (intent.node if intent.is_running else None)
        if not now.has_begun and not (is_there and now == plan.removal):
            raise Refused("its node or its constraints have changed since the plan was made")
        for action in await run.backend.simulate(()):
            if action.resource == intent.name and not action.is_blocked:
                raise Refused(f"Pacemaker is about to {action}")

    await run.require_permission(
        (*plan.definition, *edits, *list_forgetting(run.cluster, intent.name))
    )
    await require_as_planned()
    await _require_same_definition(run.backend, plan)
    with run.begin(intent) as begun:
        part = begun.about(intent.name)
        try:
            for command in plan.definition:
                await part.on_node(command, Stage.PREPARING)
            await part.change(lambda _: edits, Stage.RELEASING, check=require_as_planned)
        except (Refused, CommandFailed, NotPermitted) as error:
            part.entry.close("not released", End.REJECTED)
            what = f"{intent.name} was not released: {error.text}"
            raise WorkflowFailed(what, fix=error.fix) from error
        await _finish_release(part, intent)


async def _require_same_definition(backend: Backend, plan: Release) -> None:
    """Raise `Refused` if the domain now needs another definition than the plan showed."""
    intent = plan.intent
    for there in (await survey(backend, [intent.node], intent.domain, plan.path)).values():
        xml = await _choose_definition(backend, intent, plan.path, there)
        if _list_definition(intent, plan.path, there, xml) not in ((), plan.definition):
            what = f"the guest or the file of {intent.name} has changed since the plan was made"
            raise Refused(what, fix="review the new plan")


async def _finish_release(run: Run, intent: ReleaseIntent) -> None:
    """Delete the resource if the release has already made it unmanaged, and check that its guest is
    where it was."""
    name, run = intent.name, run.about(intent.name)
    if run.cluster.vm(name) is not None:
        if not (await read_removal(run.backend, name)).has_begun:
            run.entry.close("not released", End.REJECTED)
            run.say(
                Stage.DONE, f"the release of {name} had not begun, so Pacemaker still manages it"
            )
            return
        try:
            await finish_removal(run, name)
        except VmferryError as error:
            fix = f"`vmferry release {name}` finishes it"
            raise WorkflowFailed(
                f"{name} may be only partly released: {error.text}", fix=fix
            ) from error
    run.entry.close("released")
    try:
        nodes = await locate_guest(run.backend, intent.domain)
    except Refused as error:
        raise WorkflowFailed(f"{name} is released, but {error.text}") from error
    if intent.is_running and not nodes:
        raise WorkflowFailed(f"{name} is released, but its guest is no longer seen on any node")
    if moved := [node for node in nodes if node != intent.node]:
        what = f"{name} is released, but has moved to {all_of(moved)}, where it may not be defined"
        raise WorkflowFailed(
            what, fix=f"there: {definition_commands.define(intent.domain, moved[0], None)}"
        )
    state = (
        f"is running on {all_of(nodes)}" if nodes else f"is shut off, and defined on {intent.node}"
    )
    run.say(Stage.DONE, f"{name} is released: the domain {intent.domain} {state}")


def _describe_release(intent: ReleaseIntent) -> str:
    """Say what this journal entry does, as in "releasing web1"."""
    return f"releasing {intent.name}"


def _suggest_adoption(_cluster: Cluster, intent: ReleaseIntent, past: PastAction) -> PastAction:
    """Point to `vmferry adopt`, since a release cannot be undone."""
    return replace(past, instead=shlex.join(("vmferry", "adopt", intent.domain)))


RELEASE = OperationSpec(ReleaseIntent, _describe_release, _finish_release, undo=_suggest_adoption)
