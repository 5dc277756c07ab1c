"""Plan the start of a cluster that was shut down: Pacemaker, then storage, then the VMs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import chain

from backends.aio.threads import run_in_thread
from backends.analysis.remote import is_connection_disabled
from backends.backend import Backend
from backends.model.cluster import VM, Cluster
from backends.model.commands import guest_commands
from backends.model.errors import Unknown
from backends.model.overview import Fate, Row
from backends.model.replace import replace
from backends.model.text import all_of, some_of, span_text
from backends.operations.checks.side_effects import predict_side_effects
from backends.operations.planning.completion import complete
from backends.operations.planning.proposal import (
    Briefing,
    Context,
    Proposal,
    Remark,
    Traits,
    VmTable,
    Work,
)
from backends.operations.planning.sizes import read_sizes
from backends.operations.workflows.power import edits, nodes
from backends.operations.workflows.power.journal import DOING
from backends.operations.workflows.power.start import at_boot, membership, readiness
from backends.operations.workflows.power.start.plan import (
    IN_MAINTENANCE,
    KIND,
    StartOptions,
    StartPlan,
    describe_down,
    list_domains,
    list_due,
    list_shutdowns,
)
from backends.operations.workflows.power.start.run import run_start
from backends.operations.workflows.reboot.preconditions import list_members


async def propose_start(context: Context, options: StartOptions) -> Proposal[StartPlan]:
    """Plan what is left of the start. The scheduler and the nodes are asked before each step,
    because neither may be running yet. If VMs would overfill another node than their own, the
    fallback starts the others. Raises `Unknown`."""
    cluster = context.backend.cluster
    for name in options.without:
        if cluster.node(name) is None and cluster.resource(name) is None:
            raise Unknown(f"no node or storage resource {name!r} in this cluster")
    expected = (n for n in readiness.list_expected_nodes(cluster) if n not in options.without)
    reserved = tuple(at_boot.list_reserved(cluster)) if options.is_at_boot else ()
    homes = {vm: node for vm, node in edits.list_homes(cluster).items() if vm not in reserved}
    plan = StartPlan(options, tuple(expected), homes, list_shutdowns(cluster), reserved)
    targets = await _predict_targets(context.backend, plan)
    sized = await read_sizes(context.backend, targets)
    whole = await _propose(context, plan, targets, sized)
    if not whole.stakes.overfilled or whole.table.overview is None:
        return whole
    misfits = (replace(r, target=None) for r in whole.table.overview.rows if r.fate is Fate.NO_ROOM)
    part = await _propose(context, replace(plan, misfits=tuple(misfits)), targets, sized)
    # What still overfills a node has run there before, or is left out when its turn comes.
    part = replace(part, label="Start the others", stakes=replace(part.stakes, overfilled=()))
    return replace(whole, label="Start and overfill", fallback=part)


async def _predict_targets(backend: Backend, plan: StartPlan) -> dict[str, str | None]:
    """Return the node on which each VM that is still shut down will start, or `None` if that is not
    known yet."""
    cluster, without = backend.cluster, plan.options.without
    homes = {vm: plan.homes[vm] for vm in list_due(cluster, plan)}
    hosts = {node.name for node in cluster.nodes if node.can_host}
    hosts.update(readiness.list_outside(cluster, plan.nodes))
    displaced = [vm for vm, home in homes.items() if home in without or home not in hosts]
    targets: dict[str, str | None] = {**homes, **dict.fromkeys(displaced)}
    if displaced and not readiness.find_missing_members(cluster, plan.nodes):
        writes = (*edits.start_services(cluster), *edits.start_vms(homes, cluster))
        actions = await predict_side_effects(backend, writes)
        targets |= {a.resource: a.target for a in actions if a.revives and a.resource in displaced}
    return targets


async def _propose(
    context: Context, plan: StartPlan, targets: Mapping[str, str | None], sized: tuple[VM, ...]
) -> Proposal[StartPlan]:
    """Return the proposal for this start of the cluster, with its commands. The VMs that lack
    memory (`plan.misfits`) stay stopped."""
    cluster, options = context.backend.cluster, plan.options
    cib = await context.backend.configuration()
    needs = await run_in_thread(readiness.read_needs, cib)
    left = {row.vm for row in plan.misfits}
    due = [vm for vm in list_due(cluster, plan) if vm not in left]
    batches = readiness.plan_batches(due, needs, options.at_once)
    refusal = _why_refused(cluster, options)
    steps = _describe_steps(cluster, plan, cib, due)
    *daemons, pacemaker = nodes.plan_start(cluster, readiness.list_outside(cluster, plan.nodes))
    planned = chain(
        *daemons,
        nodes.plan_connecting(cluster, plan.nodes),
        pacemaker,
        nodes.plan_enabling(cluster, plan.nodes),
        membership.unmark(plan.nodes, cluster),
        edits.start_services(cluster, plan.reserved),
        *(edits.start_vms(batch, cluster) for batch in batches),
        (guest_commands.start_domain(*each) for each in list_domains(cluster, plan.nodes)),
        edits.remove_marks({*left, *plan.reserved}, cluster),
    )
    plan = replace(plan, commands=() if refusal else tuple(planned))
    draft = Proposal(
        context=context,
        plan=plan,
        run=run_start,
        goal=partial(describe_down, plan.homes),
        name="",
        title="Start the cluster",
        label="Start",
        doing=DOING[KIND],
        traits=Traits(power_run=KIND),
        work=Work(commands=plan.commands, version=cluster.version),
        table=VmTable(
            rows=() if refusal else tuple(_list_rows(cluster, plan, targets)),
            sized=sized,
            newcomers=tuple(vm for vm in due if targets.get(vm) != plan.homes[vm]),
        ),
        briefing=Briefing(
            effects=() if refusal else tuple(map(Remark, steps)),
            warnings=tuple(_list_warnings(cluster, plan)),
        ),
        refusal=refusal,
    )
    return await complete(draft)


def _why_refused(cluster: Cluster, options: StartOptions) -> str | None:
    """Return why the start cannot begin; `None` if it can."""
    if not cluster.shutdown:
        return at_boot.NOT_SHUT_DOWN
    if cluster.maintenance and not cluster.stale_pacemaker() and not options.is_at_boot:
        return IN_MAINTENANCE  # At boot, the nodes still have to rejoin.
    return cluster.shutdown.why_unreadable


def _list_rows(
    cluster: Cluster, plan: StartPlan, targets: Mapping[str, str | None]
) -> Iterator[Row]:
    """Yield a row for each VM that starts, and for each that stays stopped."""
    disabled, misfits = edits.list_disabled(cluster), {row.vm: row for row in plan.misfits}
    on_purpose = edits.list_stopped_on_purpose(cluster)
    for vm in cluster.vms:
        if vm.id in disabled and vm.id in plan.homes:
            target = targets.get(vm.id)
            why = _explain_displacement(plan, plan.homes[vm.id], target)
            yield misfits.get(vm.id) or Row(vm.id, Fate.STARTS, target=target, why=why)
        elif vm.id in on_purpose:
            yield Row(vm.id, Fate.STAYS, why="was stopped after the shutdown")
        elif vm.is_disabled and vm.id not in disabled:
            yield Row(vm.id, Fate.STAYS, why="was stopped before the shutdown")


def _explain_displacement(plan: StartPlan, home: str, target: str | None) -> str:
    """Say why a VM does not start on its earlier node. The text is empty if it does."""
    if target == home:
        return ""
    state = "is excluded by --without" if home in plan.options.without else "cannot run VMs now"
    choice = "" if target else ", so Pacemaker will choose the node"
    return f"{home} {state}{choice}"


def _describe_steps(
    cluster: Cluster, plan: StartPlan, cib: bytes, due: Sequence[str]
) -> Iterator[str]:
    """Yield the plan's sentences: one about the shutdown, and one for each step that is left.
    `due`: the VMs that it starts."""
    yield str(cluster.shutdown)
    if outside := readiness.list_outside(cluster, plan.nodes):
        yield f"vmferry waits for {all_of(outside)}, and then starts Pacemaker there"
        if plan.options.is_at_boot:
            limit = span_text(plan.options.wait_s)
            yield f"after {limit}, vmferry continues without missing nodes, which Pacemaker fences"
    if nodes.plan_enabling(cluster, plan.nodes):
        yield "Pacemaker is enabled at boot again"
    services = [name for name in edits.list_disabled(cluster) if not cluster.vm(name)]
    down = {vm.id for vm in cluster.vms if vm.node is None}
    later = edits.list_following(cib, services, down)
    if first := [name for name in services if name not in later]:
        yield f"Pacemaker starts {some_of(first)} before the VMs"
    if list_due(cluster, plan):
        yield f"the VMs start on the nodes where they last ran, {plan.options.at_once} at a time"
    # Unlike a VM that is due, one that was stopped before the shutdown brings no service back.
    without_vm = edits.list_following(cib, later, down.difference(due))
    if following := [name for name in later if name not in without_vm]:
        yield edits.describe_following(following, "starts")
    if domains := [name for name, _ in list_domains(cluster, plan.nodes)]:
        yield f"libvirt starts the guests that have no Pacemaker resource ({some_of(domains)})"


def _list_warnings(cluster: Cluster, plan: StartPlan) -> Iterator[str]:
    """Warn of the nodes that are not waited for, and of VMs that may start though they were
    down."""
    for name in readiness.list_outside(cluster, plan.options.without):
        is_unseen = cluster.stale_pacemaker() or not cluster.quorum
        fencing = f"Pacemaker will fence {name} if it is missing, and " if is_unseen else ""
        loss = f"without any TPM or UEFI variables that only {name} has"
        yield f"{fencing}the VMs of {name} will start elsewhere, {loss}"
    for node in cluster.nodes if cluster.stale_pacemaker() else ():
        is_by_shutdown = node.name in edits.list_disabled(cluster)
        if is_connection_disabled(cluster, node.name) and not is_by_shutdown:
            yield f"Pacemaker will fence {node.name}, because its connection is disabled"
    members = list_members(cluster)
    missing = [name for name in members if name in plan.options.without]
    if missing and 2 * len(missing) >= len(members) and not readiness.has_quorum(cluster):
        yield f"there may be no quorum without {all_of(missing)}, and no VM starts until there is"
    for name, mark in edits.list_disabled(cluster).items():
        if not mark.nodes and cluster.vm(name):
            yield f"{name} was down but not disabled, so Pacemaker may start it at the end"
