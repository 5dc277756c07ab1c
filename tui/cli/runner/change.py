"""Makes the commands that carry out a `Change`, such as `vmferry restart`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

import click

from backends.analysis.states import is_down
from backends.backend import Backend
from backends.guest import name_at
from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.errors import Unreachable, WorkflowFailed
from backends.model.names import find_vm
from backends.model.replace import replace
from backends.model.text import some_of
from backends.operations.change.batch import propose_changes
from backends.operations.change.proposal import propose_change
from backends.operations.change.repeats import AlreadySo
from backends.operations.change.rules import plan_change
from backends.operations.change.vms import why_start_is_futile
from backends.operations.core.proposal import Proposal
from backends.operations.core.series import why_nothing_is_left
from tui.cli.completion import names_of
from tui.cli.formats.proposal import actions_document
from tui.cli.options import Command
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.run import Invocation, invoke
from tui.cli.runner.subject import Subject, node_state_words, state_of, state_words, vms_subject
from tui.cli.session import Session

Choose = Callable[[Cluster, str], Change | str]
"""Returns the change to what is named, or why it is not possible now. Raises `Unknown`."""
SEVERAL = "VM[,VM...]"
takes_consent = takes_change_options(
    yes="Do not ask. Refused if it would stop a guest that you did not ask to stop.",
    allow_reboot="With --yes: accept that such guests will be stopped.",
)


def vm_command(
    name: str, kind: ChangeKind, summary: str, text: str, examples: Mapping[str, str]
) -> click.Command:
    """A command that makes this change to the VM that it is given. `text`: its help."""

    def callback(session: Session, given: ChangeOptions, vm: str) -> int:
        return run_change(
            session,
            given,
            name,
            vm,
            lambda cluster, named: plan_change(cluster, kind, resource_id(cluster, named)),
        )

    callback.__doc__ = text
    argument = click.argument("vm", metavar=SEVERAL, shell_complete=names_of("vms"))
    make = click.command(name, cls=Command, short_help=summary, examples=examples)
    return make(argument(takes_consent(callback)))


def run_change(
    session: Session, given: ChangeOptions, command: str, typed: str, choose: Choose
) -> int:
    """Show the change that was chosen, ask, and carry it out. `typed` may list several VMs."""
    words, hosts = [typed], click.get_current_context().params.get("host_words", ())
    is_power = command in ("start", "stop", "restart")
    if is_power and (session.options.cluster or session.is_demo):  # these exclude a HOST
        others = tuple(each for each in session.options.hosts if each not in hosts)
        session = replace(session, options=replace(session.options, hosts=others))
        words, hosts = [typed, *hosts], ()

    is_connected = False

    async def body(cli: Invocation) -> None:
        nonlocal is_connected
        cluster, is_connected = cli.backend.cluster, True
        for host in (each for each in hosts if cluster.vm(each) and not cluster.node(each)):
            cli.printer.print_text(f"{host} is read as a HOST. For both VMs, write {typed},{host}")
        name, *more = [await name_at(cli.backend, each) for each in _split(cluster, words)]
        if more:
            await _offer_changes(cli, [resource_id(cluster, n) for n in (name, *more)], choose)
            return
        choose(cli.backend.cluster, name)  # a misspelt name is an error before anything is done
        await cli.prepare()
        change = choose(cli.backend.cluster, name)
        if isinstance(change, AlreadySo):
            cli.report_needless(_subject(cli.backend, change.vm, change.node), change)
            return
        if isinstance(change, str) and command == "start":
            change = await _explain_outage(cli.backend, name) or change
        await offer_change(cli, await propose_change(cli.context, change))

    try:
        return invoke(session, given, command, body)
    except Unreachable as error:
        if is_power and hosts and not is_connected:
            hint = f"if {hosts[0]} is a VM and not a HOST, write {typed},{hosts[0]}"
            error.fix = "; ".join(filter(None, (error.fix, hint)))
        raise


def _split(cluster: Cluster, words: Sequence[str]) -> list[str]:
    """Split the words at commas, except for a domain that has one in its name."""
    domains = {(vm.domain or "").casefold() for vm in cluster.vms}
    lists = ([word] if word.casefold() in domains else word.split(",") for word in words)
    return [name for names in lists for name in names if name] or [*words]


async def _offer_changes(cli: Invocation, names: Sequence[str], choose: Choose) -> None:
    choose(cli.backend.cluster, names[0])  # a misspelt node is an error before anything is done
    await cli.prepare()
    planned = {name: choose(cli.backend.cluster, name) for name in names}
    subject = vms_subject(cli.backend, [*planned])
    needless = {name: why for name, why in planned.items() if isinstance(why, AlreadySo)}
    if len(needless) == len(planned):
        cli.report_needless(subject, why_nothing_is_left(needless))
        return
    proposal = await propose_changes(cli.context, planned)
    kind = next(each.kind for each in planned.values() if isinstance(each, Change))

    def require_all() -> None:
        now = {row.vm: choose(cli.backend.cluster, row.vm) for row in proposal.rows}
        if left := [vm for vm, change in now.items() if not isinstance(change, AlreadySo)]:
            raise WorkflowFailed(f"skipped {some_of(left)}", fix="the plan says why")

    document = {"change": kind.value, "vm": None, "node": None, **actions_document(proposal)}
    await cli.offer(proposal, document, subject, require_complete=require_all)


async def _explain_outage(backend: Backend, name: str) -> str | None:
    """Return why a VM is down, with the real errors from the logs; `None` if it is not down."""
    from backends.logs.failures import explain_failures

    cluster = backend.cluster
    vm = cluster.vm(resource_id(cluster, name))
    if vm is None or not is_down(vm):
        return None
    errors = await explain_failures(backend, cluster.failures)
    return why_start_is_futile(cluster, vm, dict(zip(cluster.failures, errors, strict=True)))


async def offer_change(cli: Invocation, proposal: Proposal[Change]) -> None:
    change = proposal.plan
    document = {"change": change.kind.value, "vm": change.vm or None, "node": change.node or None}
    subject = _subject(cli.backend, change.vm, change.node)
    await cli.offer(proposal, document | actions_document(proposal), subject)


def resource_id(cluster: Cluster, typed: str) -> str:
    """The resource or the VM that is meant. Raises `Unknown`."""
    return typed if cluster.resource(typed) is not None else find_vm(cluster, typed).id


def _subject(backend: Backend, resource: str, node_name: str) -> Subject:
    def state() -> dict[str, object]:
        if resource:
            return state_of(backend, resource)
        cluster = backend.cluster
        node = cluster.node(node_name) if cluster.stale_pacemaker() is None else None
        return {"state": node.state.value if node else None, "node": node_name or None}

    def words() -> str:
        if backend.cluster.resource(resource) is not None:
            return f"`vmferry resources` shows the state of {resource}"
        if resource:
            return state_words(backend, resource)
        if node_name:
            return node_state_words(backend, node_name)
        is_in = "is in" if backend.cluster.maintenance else "is not in"
        return f"the cluster {is_in} maintenance mode"

    return Subject({"vm": resource or None}, state, words)
