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
    examples={"vmferry console web1": "Open the console of web1, wherever it is running"},
)
@click.argument("vm", shell_complete=names_of("vms"))
@takes_hosts
def console(session: Session, vm: str) -> int:
    """Open the serial console of VM, and follow it through live migrations.

    The console is read-only until you press t. Ctrl-G makes it read-only again, and Esc then closes
    it.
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
