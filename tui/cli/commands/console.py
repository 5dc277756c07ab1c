"""`vmferry console`: the serial console of a VM."""

from __future__ import annotations

from functools import partial

import click

from backends.model.errors import VmferryError
from tui.cli.board import need_terminal
from tui.cli.completion import names_of
from tui.cli.context import takes_hosts
from tui.cli.options import Command
from tui.cli.session import Session


@click.command(
    cls=Command,
    examples={"vmferry console web1": "Show what web1 writes, on whichever node it runs"},
)
@click.argument("vm", shell_complete=names_of("vms"))
@takes_hosts
def console(session: Session, vm: str) -> int:
    """Open the serial console of VM, and follow it through live migrations.

    Nothing reaches the guest until you press t. Ctrl-G stops typing, and Esc closes the console.
    """
    target = session.prepare(live_for="console")
    need_terminal("a console")
    from tui.cli.launcher import show_board
    from tui.console import ConsoleApp

    errors: list[VmferryError] = []
    app = partial(ConsoleApp, vm, errors.append)
    code = show_board(session.connect(target), target, app_class=app)
    if errors:
        raise errors[0]
    return code
