"""`vmferry demo`: the board on a simulated cluster."""

from __future__ import annotations

import fcntl
import os
import shutil
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import click

from backends.clusters.simulated import SCENARIOS, SimulatedBackend
from backends.journal.store import Journal
from backends.model.replace import replace
from tui.cli.board import AT, moment_of, need_terminal
from tui.cli.context import takes_session
from tui.cli.options import COMMON, Command
from tui.cli.session import Session

_PREFIX = "vmferry-demo-"
_JUST_BEGUN_S = 60.0
"""Seconds that another demo may need between creating its directory and locking it."""


@contextmanager
def journal_directory() -> Iterator[Path]:
    """Create a temporary directory for the journal of this demo.

    Directories of demos that were killed are deleted.
    """
    for old in Path(tempfile.gettempdir()).glob(f"{_PREFIX}*"):
        with suppress(OSError), _locked(old):
            if time.time() - old.stat().st_mtime > _JUST_BEGUN_S:
                shutil.rmtree(old)
    with tempfile.TemporaryDirectory(prefix=_PREFIX) as name, _locked(Path(name)):
        yield Path(name)


@contextmanager
def _locked(directory: Path) -> Iterator[None]:
    """Lock a directory. Raises `OSError` if another user owns it or another demo has locked it."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        if os.fstat(descriptor).st_uid != os.getuid():
            raise PermissionError(directory)
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)


class DemoCommand(Command):
    """A command whose help lists the scenarios."""

    common_sections = (COMMON,)

    def sections(self, ctx: click.Context) -> dict[str, list[tuple[str, str]]]:
        return {**super().sections(ctx), "Scenarios": list(SCENARIOS.items())}


@click.command(
    cls=DemoCommand,
    short_help="Open the board on a simulated cluster.",
    examples={
        "vmferry demo": "Four nodes and 24 VMs",
        "vmferry demo --scenario node-loss": "A node dies, is fenced, and comes back",
    },
)
@click.option(
    "--nodes",
    type=click.IntRange(1, 64),
    default=4,
    show_default=True,
    metavar="N",
    help="How many nodes the cluster has.",
)
@click.option(
    "--vms",
    type=click.IntRange(0, 5000),
    default=24,
    show_default=True,
    metavar="N",
    help="How many VMs run on it.",
)
@click.option(
    "--seed",
    type=int,
    default=1,
    show_default=True,
    metavar="S",
    help="Number that determines the names and sizes.",
)
@click.option(
    "--speed",
    type=click.FloatRange(0.1, 100),
    default=1.0,
    show_default=True,
    metavar="X",
    help="Simulated seconds per second.",
)
@click.option(
    "--scenario",
    type=click.Choice(sorted(SCENARIOS)),
    metavar="NAME",
    help="What happens in the cluster; see below.",
)
@AT
@takes_session
def demo(
    session: Session,
    nodes: int,
    vms: int,
    seed: int,
    speed: float,
    scenario: str | None,
    at: str | None,
) -> int:
    """Open the board on a simulated cluster."""
    if session.options.hosts or session.options.cluster:
        raise click.UsageError("the demo has its own cluster: it takes no HOST and no -c")
    target, then = session.prepare(), moment_of(at)
    need_terminal()
    from tui.cli.launcher import show_board

    backend = SimulatedBackend(nodes, vms, seed, speed, scenario, read_only=target.read_only)
    with journal_directory() as directory:
        return show_board(
            backend,
            replace(target, name="demo", hooks=()),  # nobody is paged for a simulated cluster
            Journal(directory),
            clock=lambda: backend.world.state.now,
            at=then,
        )
