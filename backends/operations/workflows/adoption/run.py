"""Carries an adoption out.

The resource is created in maintenance mode, and leaves it only when Pacemaker has found the guest
where libvirt has it, and would leave it there. Otherwise it is removed again.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from functools import partial

from msgspec import Struct

from backends.analysis.states import standing_text
from backends.journal.format import End
from backends.journal.intents import AdoptionIntent
from backends.model.cluster import Cluster
from backends.model.commands import definition_commands, resource_commands
from backends.model.errors import CommandFailed, NotPermitted, Refused, VmferryError, WorkflowFailed
from backends.model.plan import Command
from backends.model.replace import replace
from backends.model.text import all_of
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.proposal import Proposal
from backends.operations.planning.spec import OperationSpec, PastAction
from backends.operations.progress import Stage
from backends.operations.sending.old_histories import PROBED_WITHIN_S
from backends.operations.sending.run import Run
from backends.operations.states import require_vm
from backends.operations.workflows.adoption.agent import explain_disagreement
from backends.operations.workflows.adoption.release import propose_release
from backends.operations.workflows.adoption.removal import (
    finish_removal,
    list_detachments,
    read_removal,
)
from backends.operations.workflows.adoption.survey import Presence, locate_guest, survey


class Adoption(Struct, frozen=True):
    """The plan to put a libvirt domain under Pacemaker."""

    intent: AdoptionIntent
    path: str
    """The config file from which Pacemaker will start the guest."""
    files: tuple[Command, ...]
    """The commands that write it on the nodes."""
    edits: tuple[Command, ...]
    """The write that creates the resource."""
    limits: tuple[tuple[str, str], ...]
    """The nodes that it is kept from, each with the reason."""
    obstacle: str | None
    """Why it cannot migrate live."""
    definitions: tuple[Command, ...]
    """The updates of libvirt's own definitions."""
    found: Mapping[str, Presence]
    """What each node had of the domain when this was planned."""

    @property
    def commands(self) -> tuple[Command, ...]:
        """Return all commands of the adoption, in the order in which they are sent."""
        autostart = _list_autostart(self.intent, on=False)
        end = resource_commands.release(self.intent.name, None)
        return (*self.files, *self.definitions, *self.edits, *autostart, end)


async def run_adoption(proposal: Proposal[Adoption], run: Run) -> None:
    """Write the definitions, create the resource in maintenance mode, and let Pacemaker manage it
    once the probes agree with libvirt."""
    plan, intent = proposal.plan, proposal.plan.intent

    async def require_as_planned() -> None:
        """Raise `Refused` if the name has been taken or the guest has moved since the plan."""
        if not _is_held(run, intent):
            require_unclaimed(run.cluster, intent.name, intent.domain)
            await _require_in_place(run, intent)

    await run.require_permission(plan.commands)
    await require_as_planned()
    await _require_unchanged(run, plan)
    with run.begin(intent) as begun:
        part = begun.about(intent.name)
        try:
            for command in (*plan.files, *plan.definitions):
                await part.on_node(command, Stage.PREPARING)
            await part.change(lambda _: plan.edits, Stage.CHANGING, check=require_as_planned)
        except (Refused, CommandFailed, NotPermitted) as error:
            part.entry.close("not adopted", End.REJECTED)
            fix = f"{error.fix or 'try again'}; {plan.path} stays where it was written"
            raise WorkflowFailed(
                f"{intent.domain} was not adopted: {error.text}", fix=fix
            ) from error
        await _finish_adoption(part, intent)


def require_unclaimed(cluster: Cluster, name: str, domain: str) -> None:
    """Raise `Refused` if the domain already has a resource, or this resource name is taken."""
    for vm in cluster.vms:
        if (vm.domain or vm.id) == domain:
            raise Refused(f"the domain {domain} already belongs to the VM {vm.id}")
    if cluster.vm(name) or cluster.resource(name):
        raise Refused(
            f"a resource named {name} already exists", fix="choose another name with --name"
        )


async def _require_in_place(run: Run, intent: AdoptionIntent) -> tuple[str, ...]:
    """Return the nodes where libvirt runs the guest. Raises `Refused` unless that is as planned."""
    nodes = await locate_guest(run.backend, intent.domain)
    expected = (intent.node,) if intent.is_running else ()
    if nodes != expected:
        raise Refused(f"the guest is now running on {all_of(nodes) if nodes else 'no node'}")
    return nodes


async def _require_unchanged(run: Run, plan: Adoption) -> None:
    """Raise `Refused` if the domain's definition was edited, or its guest got a new device, since
    the adoption was planned."""
    domain = plan.intent.domain
    nodes = [node for node, there in plan.found.items() if there.xml]
    for node, now in (await survey(run.backend, nodes, domain, plan.path)).items():
        then = plan.found[node]
        if (now.is_defined and now.xml != then.xml) or now.list_lacks(then.live_xml, "the plan"):
            raise Refused(
                f"{domain} has changed on {node} since the plan was made", fix="try again"
            )


def _is_held(run: Run, intent: AdoptionIntent) -> bool:
    """Return whether the new resource exists, and still has this adoption's temporary maintenance
    mode."""
    return any(each.resource == intent.name for each in run.records)


def _list_autostart(intent: AdoptionIntent, *, on: bool) -> list[Command]:
    """Return the commands that turn libvirt's autostart on or off, where the domain had it."""
    return [
        definition_commands.set_autostart(intent.domain, node, on=on) for node in intent.autostart
    ]


async def _finish_adoption(run: Run, intent: AdoptionIntent) -> None:
    """Let Pacemaker manage the new resource, or delete the resource if that fails. Close the
    journal entry, and report."""
    name, run = intent.name, run.about(intent.name)
    if _is_held(run, intent):
        try:
            await _hand_over(run, intent)
        except VmferryError as error:
            if not _is_held(run, intent):
                raise
            await _revert_adoption(run, intent, error.text)
            what = f"{intent.domain} was not adopted: {error.text}"
            raise WorkflowFailed(what, fix=error.fix) from error
    if (vm := run.cluster.vm(name)) is None:
        await _close_unadopted(run, intent)
        run.say(Stage.DONE, f"{intent.domain} was not adopted, and has no resource", partial=True)
    else:
        run.entry.close("adopted")
        run.say(Stage.DONE, f"adopted: {standing_text(vm)}")


async def _hand_over(run: Run, intent: AdoptionIntent) -> None:
    """Wait for Pacemaker's probes, turn autostart off, and end the resource's maintenance mode."""
    name, end = intent.name, resource_commands.release(intent.name, None)

    async def require_found() -> None:
        """Raise `Refused` unless Pacemaker agrees with libvirt, and would leave the guest as it
        is."""
        nodes, vm = await _require_in_place(run, intent), require_vm(run.cluster, name)
        if vm.failed or vm.nodes != nodes:
            raise await explain_disagreement(run.backend, vm, nodes)
        for action in await predict_side_effects(run.backend, [end]):
            if action.resource == name:
                raise Refused(f"Pacemaker would {action}")

    if (await read_removal(run.backend, name)).has_begun:
        raise Refused("an earlier run had begun to revert it")
    run.say(Stage.PROBING, f"waiting for Pacemaker to probe {name}")
    if not await run.until(partial(_is_probed, name), within_s=PROBED_WITHIN_S, idle=True):
        fix = "run `vmferry status` to see what Pacemaker is waiting for, then try again"
        if late := _list_unprobed(name, run.cluster):
            raise Refused(f"Pacemaker has not probed the VM on {all_of(late)}", fix=fix)
        raise Refused("Pacemaker is still busy after its probes", fix=fix)
    for command in _list_autostart(intent, on=False):
        await run.on_node(command, Stage.CHANGING)
    await run.change(end, Stage.RELEASING, check=require_found)


def _is_probed(name: str, cluster: Cluster) -> bool:
    """Return whether Pacemaker has finished probing for this VM on all nodes."""
    return not _list_unprobed(name, cluster)


def _list_unprobed(name: str, cluster: Cluster) -> list[str]:
    """Return the nodes whose probe for this VM is missing or pending."""
    vm = require_vm(cluster, name)
    probed = {*vm.settings.unprobed_nodes, *(operation.node for operation in vm.history)}
    pending = {operation.node for operation in vm.history if operation.pending}
    hosts = {node.name for node in cluster.nodes if node.can_host}
    return sorted(pending | (hosts - probed))


async def _revert_adoption(run: Run, intent: AdoptionIntent, why: str) -> None:
    """Remove the new resource again, and leave its guest alone. Raises `WorkflowFailed`."""
    name = intent.name
    run.say(Stage.RELEASING, f"removing {name} again: {why}")
    try:
        edits = list_detachments(name, await read_removal(run.backend, name))
        await run.change(lambda _: edits, Stage.RELEASING)
        await finish_removal(run, name)
    except VmferryError as error:
        what = (
            f"{intent.domain} was not adopted: {why}; its resource may still exist ({error.text})"
        )
        raise WorkflowFailed(what, fix=f"`vmferry release {name}` removes it") from error
    await _close_unadopted(run, intent)


async def _close_unadopted(run: Run, intent: AdoptionIntent) -> None:
    """Turn libvirt's autostart back on after a failed adoption, and close the journal entry. Raises
    `WorkflowFailed`, and leaves the entry open, if a node's command fails."""
    turning_off = _list_autostart(intent, on=False)
    turning_on = _list_autostart(intent, on=True)
    for off, on in zip(turning_off, turning_on, strict=True):
        if off.meaning in run.entry.sent:
            try:
                await run.on_node(on, Stage.RELEASING)
            except VmferryError as error:
                what = (
                    f"{intent.domain} was not adopted, and its autostart may be off: {error.text}"
                )
                raise WorkflowFailed(what, fix=f"on {on.node}: {on}") from error
    run.entry.close("not adopted", End.REJECTED)


def _plan_undo(cluster: Cluster, intent: AdoptionIntent, past: PastAction) -> PastAction:
    """Offer the release of the VM as the undo of its adoption."""
    if cluster.vm(intent.name) is None:
        return replace(past, why_not=f"there is no resource {intent.name}")
    propose = partial(propose_release, name=intent.name, undoes=intent.at)
    return replace(past, propose=propose, instead=shlex.join(("vmferry", "release", intent.name)))


ADOPTION = OperationSpec(
    AdoptionIntent, lambda intent: f"adopting {intent.domain}", _finish_adoption, undo=_plan_undo
)
