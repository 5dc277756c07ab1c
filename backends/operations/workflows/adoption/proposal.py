"""Proposes to put a domain under Pacemaker."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from lxml import etree

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.doctor.checks.resource.fixes import set_operation
from backends.doctor.resources import CibResources, parse_configuration
from backends.domain.model import Domain
from backends.domain.parser import parse_domain
from backends.journal.intents import AdoptionIntent
from backends.model.cluster import LOST, VM, Cluster, NodeKind, VMState
from backends.model.cluster_shell import in_shell
from backends.model.commands import cib_commands, constraint_commands, edit_marks, resource_commands
from backends.model.errors import Refused
from backends.model.plan import Action, ActionKind, Command
from backends.model.text import all_of
from backends.operations.checks.unmounts import add_killed_guests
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
from backends.operations.states import require_node
from backends.operations.workflows.adoption.agent import require_agent
from backends.operations.workflows.adoption.places import (
    find_home,
    list_definitions,
    list_excluded,
    list_files,
    list_unfit,
)
from backends.operations.workflows.adoption.resource import (
    Draft,
    Wishes,
    choose_names,
    create,
    describe_resource,
    draft_resource,
    fold,
    list_needs,
)
from backends.operations.workflows.adoption.run import (
    ADOPTION,
    Adoption,
    require_unclaimed,
    run_adoption,
)
from backends.operations.workflows.adoption.state import (
    describe_remedy,
    find_risks,
    has_doubts,
    list_losses,
    require_no_resumption,
)
from backends.operations.workflows.adoption.survey import Presence, list_present, survey
from backends.operations.workflows.adoption.utilization import Utilization, derive_utilization
from backends.operations.workflows.fixes.habits import list_peers
from backends.operations.workflows.fixes.live_migration import why_harmful
from backends.operations.workflows.fixes.shortcomings import Fitting, plan_fitting
from backends.pacemaker.cib.edits import edited
from backends.pacemaker.config.nvpairs import score_of
from backends.pacemaker.xml import truth

_STICKINESS = "10000"
"""More than usual preferences, and less than the INFINITY of a move."""
_RISKS = ("if Pacemaker's probes do not find the guest as planned, the resource is removed again",)
_BY_HAND = (
    "from now on, Pacemaker starts the VM from its definition file, so do not use "
    "`virsh start` or `virsh edit`"
)


async def propose_adoption(context: Context, domain: str, wishes: Wishes) -> Proposal[Adoption]:
    """Propose a resource for a libvirt domain, modelled on the other VMs, that leaves its guest as
    it is. Raises `Unknown` and `Refused`."""
    backend, cluster = context.backend, await context.backend.with_domains()
    cib = await backend.configuration()
    configuration = await run_in_thread(parse_configuration, cib, backend.agents)
    draft = _begin_draft(cluster, configuration, domain, wishes)
    found = await survey(backend, list_present(cluster), domain, draft.path)
    name, home = draft.name, find_home(cluster, draft, found)
    if (guest := parse_domain(found[home].live_xml or found[home].xml)) is None:
        raise Refused(f"the definition of {domain} on {home} cannot be parsed")
    intent = _make_intent(draft, found, home)
    _require_probes(cluster, intent)

    limits = dict(list_excluded(cluster, configuration, draft, found))
    limits.pop(home, None)  # It is never banned from where it is.
    hosts = {node: there for node, there in found.items() if node not in limits}
    utilization = await _choose_utilization(backend, cluster, draft, guest)
    bare = await run_in_thread(draft_resource, cib, backend.agents, draft, utilization.values)

    async def examine() -> Fitting:
        """Run the doctor on the new resource, for the nodes that are allowed so far."""
        drafted = await run_in_thread(
            edited, cib, (bare, *_list_locations(cluster, configuration, name, limits))
        )
        vm = VM(name, VMState.RUNNING, domain, home, (home,))
        return await plan_fitting(backend, drafted, vm, wishes.like)

    fitting = await examine()
    without_agent = await require_agent(backend, fitting.context, intent, hosts)
    require_no_resumption(fitting.report, intent)
    needs_services = bool(list_needs(configuration, draft, fitting.constraints))
    if unfit := dict(list_unfit(fitting, name, home, needs_services=needs_services)):
        limits |= unfit
        fitting = await examine()

    needs = list_needs(configuration, draft, fitting.constraints)
    constraints = (*needs, *_list_locations(cluster, configuration, name, limits))
    settings = (bare, *fitting.settings, *_list_overrides(draft, intent, fitting))
    away = [n.name for n in cluster.nodes if n.state in LOST and n.kind is not NodeKind.GUEST]
    unequipped = [node for node in away if node not in limits]
    if unequipped and not _is_sticky(fitting, name):
        # Otherwise Pacemaker could migrate the guest there at once, and lose it without its file.
        settings += (_make_sticky(name),)
    primitive, actions = await _build_resource(backend, cib, intent, settings, constraints)
    edits = edit_marks.together(
        "create", (create(primitive), *constraints, resource_commands.hold(name, name))
    )
    files = list_files(fitting.context, draft, hosts, home)
    definitions = tuple(list_definitions(draft, found))
    risks = find_risks(fitting.report, name)
    plan = Adoption(
        intent,
        draft.path,
        files,
        edits,
        tuple(limits.items()),
        fitting.obstacle,
        definitions,
        found,
    )

    proposal = Proposal(
        context=context,
        plan=plan,
        run=run_adoption,
        name=name,
        title=f"Adopt {domain}",
        label="Adopt",
        doing=ADOPTION.describe(intent),
        work=Work(commands=plan.commands, actions=actions, version=cluster.version),
        briefing=Briefing(
            effects=(
                *_describe_guest(cluster, plan),
                *describe_actions(cluster, actions),
                *map(Remark, (*describe_resource(primitive), *(each.purpose for each in needs))),
                *map(Remark, _describe_nodes(plan)),
                *fitting.remaining,
                *describe_remedy(fitting, risks, intent, found[home]),
            ),
            warnings=(
                *(_warn_of_missing_file(node, plan) for node in unequipped),
                *without_agent,
                *fitting.warnings,
                *utilization.warnings,
                _BY_HAND,
            ),
            not_checked=(
                *(f"whether {n} runs {domain}, or starts it at boot" for n in away),
                *fitting.not_checked,
            ),
            risks=_RISKS,
        ),
        stakes=Stakes(
            losses=tuple(list_losses(name, risks)),
            needs_unchecked=bool(away) or has_doubts(fitting.report, name),
        ),
        refusal=_why_disturbing(cluster, name, actions),
    )
    return await complete(proposal)


def _begin_draft(
    cluster: Cluster, configuration: CibResources, domain: str, wishes: Wishes
) -> Draft:
    """Choose the new resource's name and config file, and the VMs whose settings it takes over.
    Raises `Refused`."""
    peers = [each for each in list_peers(cluster, configuration) if wishes.like in (None, each.id)]
    if wishes.like and not peers:
        raise Refused(
            f"{wishes.like} cannot be copied: it is being changed, or has no definition file"
        )
    draft = choose_names(cluster, peers, domain, wishes)
    require_unclaimed(cluster, draft.name, domain)
    for each in configuration.resources.values():
        if each.parameters.get("config") == draft.path:
            raise Refused(f"{draft.path} belongs to {each.id}", fix="use --definition")
    return draft


def _make_intent(draft: Draft, found: Mapping[str, Presence], home: str) -> AdoptionIntent:
    """Return what the journal keeps of an adoption, so that it can be finished or reverted."""
    return AdoptionIntent(
        name=draft.name,
        domain=draft.domain,
        node=home,
        is_running=found[home].is_running,
        autostart=tuple(node for node, there in found.items() if there.autostarts),
    )


async def _choose_utilization(
    backend: Backend, cluster: Cluster, draft: Draft, guest: Domain
) -> Utilization:
    """Return the new VM's utilization. If other VMs have one, wait until their sizes are known."""
    if any(each.utilization for each in draft.peers):
        cluster = await backend.settled()
    return derive_utilization(cluster, draft.peers, guest)


async def _build_resource(
    backend: Backend,
    cib: bytes,
    intent: AdoptionIntent,
    settings: Sequence[Command],
    constraints: Sequence[Command],
) -> tuple[etree._Element, tuple[Action, ...]]:
    """Return the new primitive, and what Pacemaker would do with it. It gets a stickiness only if
    Pacemaker would not leave it alone otherwise."""
    name = intent.name
    sticky = (*settings, _make_sticky(name))
    for edits in (settings, sticky):
        primitive = await run_in_thread(fold, cib, name, edits)
        actions = await _predict_adoption(backend, intent, (create(primitive), *constraints))
        if all(action.resource != name for action in actions):
            break
    return primitive, actions


def _is_sticky(fitting: Fitting, name: str) -> bool:
    """Return whether the new VM would stay where it is when an empty node joins."""
    meta = fitting.context.configuration.resources[name].meta
    return (score_of(meta.get("resource-stickiness")) or 0) > 0


def _make_sticky(name: str) -> Command:
    return resource_commands.set_meta(name, "resource-stickiness", _STICKINESS)


def _why_disturbing(cluster: Cluster, name: str, actions: Sequence[Action]) -> str | None:
    """Return a refusal if Pacemaker would act on the adopted VM at all, or stop another guest."""
    for action in actions:
        if action.resource == name:
            return f"Pacemaker would {action}"
    return why_harmful(cluster, actions)


def _require_probes(cluster: Cluster, intent: AdoptionIntent) -> None:
    """Raise `Refused` if Pacemaker might miss or move the adopted guest: startup probes are off,
    the cluster is in maintenance mode, or the guest's node is out of service."""
    if cluster.startup_probes is not True:
        what = "without enable-startup-probes, Pacemaker would not find a running guest"
        enable = cib_commands.set_option("enable-startup-probes", "true")
        raise Refused(what, fix=in_shell(str(enable), cluster.shell))
    if cluster.maintenance:
        raise Refused("the cluster is in maintenance mode, which hides what Pacemaker would do")
    if intent.is_running and not (node := require_node(cluster, intent.node)).can_host:
        raise Refused(f"{node.name} is in {node.state}, so {intent.domain} might not stay there")


def _list_locations(
    cluster: Cluster, configuration: CibResources, name: str, limits: Mapping[str, str]
) -> Iterator[Command]:
    """Yield the new VM's location constraints: bans from the nodes in `limits`, and with
    `symmetric-cluster=false` one that allows each other node."""
    is_opt_in = truth(configuration.options.get("symmetric-cluster")) is False
    for node in cluster.nodes:
        if is_opt_in or node.name in limits:
            yield constraint_commands.locate(name, node.name, allowed=node.name not in limits)


def _list_overrides(draft: Draft, intent: AdoptionIntent, fitting: Fitting) -> Iterator[Command]:
    """Yield the edits of the new resource that override its template and the defaults:
    `allow-migrate=false` if it cannot migrate, its `target-role`, and the operator's timeouts."""
    own = fitting.context.configuration.resources[draft.name]
    if fitting.obstacle:
        yield resource_commands.set_meta(own.id, "allow-migrate", "false")
    if not intent.is_running:
        yield resource_commands.set_meta(own.id, "target-role", "Stopped")
    elif own.meta.get("target-role", "started").lower() != "started":
        yield resource_commands.set_meta(own.id, "target-role", "Started")
    for name, timeout in draft.wishes.timeouts.items():
        if name in own.written_operations:
            yield from filter(None, (f.command for f in set_operation(own, name, timeout=timeout)))


async def _predict_adoption(
    backend: Backend, intent: AdoptionIntent, edits: Sequence[Command]
) -> tuple[Action, ...]:
    """Simulate what Pacemaker would do once it has the new resource, apart from starting it on the
    guest's node. Raises `Refused` if a running guest could not stay there."""
    name, home = intent.name, intent.node
    steps = [[*edits, constraint_commands.move(name, home)], [constraint_commands.clear(name)]]
    actions = await add_killed_guests(backend, await backend.simulate_states(steps))
    start = (ActionKind.START, name, home, False)
    others = tuple(a for a in actions if (a.kind, a.resource, a.target, a.is_blocked) != start)
    if intent.is_running and len(others) == len(actions):
        raise Refused(
            f"Pacemaker would not let {name} run on {home}",
            fix="check quorum, the node's capacity, and whether the VM's dependencies run there",
        )
    return others


def _warn_of_missing_file(node: str, plan: Adoption) -> str:
    """Return the warning for an offline node, which cannot be given the config file."""
    return (
        f"{node} is offline, and does not get {plan.path}. Unless it shares that file, copy it "
        f"there when {node} is back, or a migration to {node} can stop the guest. "
        f"`vmferry doctor {plan.intent.name}` then checks the node"
    )


def _describe_guest(cluster: Cluster, plan: Adoption) -> Iterator[Remark]:
    """Yield the plan's lines on what becomes of the guest, and where it will be able to run."""
    intent = plan.intent
    state = f"keeps running on {intent.node}" if intent.is_running else "stays shut off"
    yield Remark(f"{intent.domain} {state}", Level.GOOD)
    if len(plan.limits) == len(cluster.nodes) - 1:
        yield Remark(
            f"the VM can run only on {intent.node}, so a standby there will stop it", Level.CAUTION
        )
    elif plan.obstacle:
        yield Remark(
            f"a move will restart the VM, because it cannot migrate live: {plan.obstacle}",
            Level.CAUTION,
        )
    for why in dict.fromkeys(why for _, why in plan.limits):
        nodes = all_of(node for node, reason in plan.limits if reason == why)
        yield Remark(f"a constraint will keep the VM off {nodes}: {why}", Level.CAUTION)


def _describe_nodes(plan: Adoption) -> Iterator[str]:
    """Yield the plan's lines on what changes on the nodes: files, definitions and autostart."""
    if nodes := [each.node or "" for each in plan.files]:
        yield f"write its definition to {plan.path} on {all_of(nodes)}"
    else:
        yield f"use {plan.path} as it is"
    there = plan.found[plan.intent.node]
    for lack in there.list_lacks(there.xml, "libvirt's definition"):
        yield f"match the running guest: {lack}"
    yield from (each.purpose for each in plan.definitions)
    if plan.intent.autostart:
        yield f"disable libvirt's autostart on {all_of(plan.intent.autostart)}"
