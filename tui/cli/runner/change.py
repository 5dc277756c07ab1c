"""Makes the commands that carry out a `Change`, such as `vmferry restart`."""

from __future__ import annotations

from collections.abc import Callable, Mapping

import click

from backends.analysis.states import is_down
from backends.backend import Backend
from backends.guest import name_at
from backends.model.change import Change, ChangeKind
from backends.model.cluster import Cluster
from backends.model.names import find_vm
from backends.operations.change.proposal import propose_change
from backends.operations.change.rules import plan_change
from backends.operations.change.vms import why_start_is_futile
from backends.operations.core.proposal import Proposal
from tui.cli.completion import names_of
from tui.cli.formats.proposal import actions_document
from tui.cli.options import Command
from tui.cli.runner.options import ChangeOptions, takes_change_options
from tui.cli.runner.run import Invocation, invoke
from tui.cli.runner.subject import Subject, node_state_words, state_of, state_words
from tui.cli.session import Session

Choose = Callable[[Cluster, str], Change | str]
"""Returns the change to what is named, or why it is not possible now. Raises `Unknown`."""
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
    argument = click.argument("vm", shell_complete=names_of("vms"))
    make = click.command(name, cls=Command, short_help=summary, examples=examples)
    return make(argument(takes_consent(callback)))


def run_change(
    session: Session, given: ChangeOptions, command: str, typed: str, choose: Choose
) -> int:
    """Show the change that was chosen, ask, and carry it out."""

    async def body(cli: Invocation) -> None:
        name = await name_at(cli.backend, typed)
        choose(cli.backend.cluster, name)  # a misspelt name is an error before anything is done
        await cli.prepare()
        change = choose(cli.backend.cluster, name)
        if isinstance(change, str) and command == "start":
            change = await _explain_outage(cli.backend, name) or change
        await offer_change(cli, await propose_change(cli.context, change))

    return invoke(session, given, command, body)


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
    await cli.offer(proposal, document | actions_document(proposal), _subject(cli.backend, change))


def resource_id(cluster: Cluster, typed: str) -> str:
    """The resource or the VM that is meant. Raises `Unknown`."""
    return typed if cluster.resource(typed) is not None else find_vm(cluster, typed).id


def _subject(backend: Backend, change: Change) -> Subject:
    def state() -> dict[str, object]:
        if change.vm:
            return state_of(backend, change.vm)
        cluster = backend.cluster
        node = cluster.node(change.node) if cluster.stale_pacemaker() is None else None
        return {"state": node.state.value if node else None, "node": change.node or None}

    def words() -> str:
        if backend.cluster.resource(change.vm) is not None:
            return f"`vmferry resources` shows the state of {change.vm}"
        if change.vm:
            return state_words(backend, change.vm)
        if change.name:
            return node_state_words(backend, change.name)
        is_in = "is in" if backend.cluster.maintenance else "is not in"
        return f"the cluster {is_in} maintenance mode"

    return Subject({"vm": change.vm or None}, state, words)
