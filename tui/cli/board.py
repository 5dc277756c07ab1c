"""`vmferry [HOST…]`: the board."""

from __future__ import annotations

import sys
from functools import partial

import click

from backends.model.errors import BadConfiguration
from backends.model.replace import replace
from backends.model.report import current_time
from tui.cli.config import advise_cluster
from tui.cli.context import takes_hosts
from tui.cli.options import Command
from tui.cli.session import Session
from tui.cli.switching import ClusterSwitch

AT = click.option(
    "--at",
    metavar="TIME",
    help="Show the board as it was at TIME, such as 02:13, 'yesterday 21:40' or -3h.",
)


@click.command("board", cls=Command, hidden=True)
@AT
@takes_hosts
def board(session: Session, at: str | None) -> int:
    """Open the board."""
    return open_board(session, at)


def open_board(session: Session, at: str | None) -> int:
    """Open the board on the cluster that the options name. `at`: show it first as it was then."""
    target = session.prepare()
    then = moment_of(at)
    need_terminal()
    from tui.cli.launcher import show_board

    while True:
        advise = partial(advise_cluster, session.options)
        switch = ClusterSwitch(session.options)
        backend = session.connect(target)
        code = show_board(backend, target, at=then, advise_cluster=advise, switch=switch)
        if code or switch.wanted is None:
            return code
        session = replace(session, options=switch.wanted)
        target, then = replace(session.prepare(), theme=switch.theme), None


def moment_of(at: str | None) -> float | None:
    """Convert the value of `--at` to epoch seconds. Raises `BadConfiguration`."""
    if at is None:
        return None
    from tui.cli.times import parse_time

    return parse_time(at, current_time())


def need_terminal(what: str = "the board") -> None:
    """Raises `BadConfiguration` if stdin or stdout is not a terminal."""
    if not (sys.stdin.isatty() and sys.stdout.isatty()):
        raise BadConfiguration(
            f"{what} needs a terminal", fix="`vmferry status` and `vmferry watch` do not need one"
        )
