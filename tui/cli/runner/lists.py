"""Reads the list of VMs that a command is given, and tells it from the HOST that may follow."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

import click

from backends.model.errors import Unknown, Unreachable
from backends.model.lists import VMList, parse_list
from backends.model.names import TAG, is_vm_name
from backends.model.replace import replace
from backends.model.text import all_of
from tui.cli.completion import lists_of_vms
from tui.cli.options import SEVERAL
from tui.cli.output import say
from tui.cli.report_names import names_file
from tui.cli.runner.options import ChangeOptions
from tui.cli.runner.run import Invocation, invoke
from tui.cli.session import Session

VMS = click.argument("vm", metavar=SEVERAL, shell_complete=lists_of_vms())

_TAKE_SPACES = ("start", "stop", "restart")
"""Earlier releases let spaces separate the VMs of these commands where no HOST is possible."""


def read_list(cli: Invocation, words: Sequence[str]) -> VMList:
    """Parse a list, and name all VMs of its tags, which a long plan would only count."""
    listed = parse_list(cli.backend.cluster, words)
    for tag, vms in listed.tagged.items():
        say(f"{TAG}{tag} stands for {all_of(vms)}", err=cli.given.err)
    return listed


def invoke_with_list(
    session: Session,
    given: ChangeOptions,
    command: str,
    typed: str,
    body: Callable[[VMList, Invocation], Awaitable[None]],
) -> int:
    """Like `invoke`, for a command whose first argument is a list."""
    parameters = click.get_current_context().params
    words, hosts = [typed], parameters.get("host_words", ())
    with_commas = ",".join([typed, *hosts])
    host_may_be_vm = bool(hosts) and "node" not in parameters

    excludes_host = session.is_demo or session.options.cluster
    if hosts and excludes_host and command in _TAKE_SPACES and not names_file(hosts[-1]):
        if session.is_demo:
            say(f"Outside the demo, {hosts[0]} is read as a HOST. Write {with_commas}", err=True)
        others = tuple(each for each in session.options.hosts if each not in hosts)
        session = replace(session, options=replace(session.options, hosts=others))
        words, hosts, host_may_be_vm = [typed, *hosts], (), False
    elif host_may_be_vm and session.is_demo:
        raise Unknown("the demo takes no HOST", fix=f"for several VMs, write {with_commas}")

    is_connected = False

    async def connected(cli: Invocation) -> None:
        nonlocal is_connected
        cluster, is_connected = cli.backend.cluster, True
        for host in hosts:
            if is_vm_name(cluster, host) and not cluster.node(host):
                advice = f"For both VMs, write {typed},{host}"
                cli.printer.print_text(f"{host} is read as a HOST. {advice}")
        await body(read_list(cli, words), cli)

    try:
        return invoke(session, given, command, connected)
    except Unreachable as error:
        if host_may_be_vm and not is_connected:
            hint = f"if {hosts[0]} is a VM and not a HOST, write {typed},{hosts[0]}"
            error.fix = "; ".join(filter(None, (error.fix, hint)))
        raise
