"""`vmferry demo`: the board, or any command, on a simulated cluster."""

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
from click.core import ParameterSource

from backends.clusters.simulated import SCENARIOS, SimulatedBackend
from backends.clusters.simulated.mains import Mains
from backends.clusters.simulated.scenarios import furnish_plain_demo
from backends.journal.store import Journal
from backends.model.errors import Unknown
from backends.model.replace import replace
from tui.cli.board import AT, moment_of, need_terminal
from tui.cli.config import Target
from tui.cli.context import takes_session
from tui.cli.group import COMMANDS, vmferry
from tui.cli.options import COMMON, Command
from tui.cli.session import Session
from tui.cli.suggestions import intended_command, suggest

_PREFIX = "vmferry-demo-"
_STATE_HOME = "XDG_STATE_HOME"
_UNFOLDED_S = 25.0
"""How far a scenario has got when a command looks at it."""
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


@contextmanager
def _keep_state_in(directory: Path) -> Iterator[None]:
    """Whatever a command remembers stays apart from what is known of real clusters."""
    previous = os.environ.get(_STATE_HOME)
    os.environ[_STATE_HOME] = str(directory)
    try:
        yield
    finally:
        del os.environ[_STATE_HOME]
        if previous is not None:
            os.environ[_STATE_HOME] = previous


class DemoCommand(Command, click.Group):
    """Takes vmferry's other commands. Its help lists the scenarios."""

    common_sections = (COMMON,)

    def list_commands(self, ctx: click.Context) -> list[str]:
        return [name for name in COMMANDS if name != self.name]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return None if cmd_name == self.name else vmferry.get_command(ctx, cmd_name)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        known = self.list_commands(ctx)
        is_known = ctx.resilient_parsing or self.get_command(ctx, args[0]) is not None
        intended = None if is_known else intended_command(args[0], known)
        if intended is not None and intended in known:
            meant = suggest(args[0], intended, args[1:], known, "vmferry demo")
            raise Unknown(f"there is no command {args[0]!r}", fix=f"did you mean {meant}?")
        return super().resolve_command(ctx, args)

    def sections(self, ctx: click.Context) -> dict[str, list[tuple[str, str]]]:
        return {**super().sections(ctx), "Scenarios": list(SCENARIOS.items())}


@click.command(
    cls=DemoCommand,
    invoke_without_command=True,
    subcommand_metavar="[COMMAND]",
    examples={
        "vmferry demo": "Open the board with four nodes and 24 VMs",
        "vmferry demo --tour": "Watch a move, an evacuation and a node failure",
        "vmferry demo --scenario node-loss": "Watch a node fail, get fenced and come back",
        "vmferry demo --scenario night why web1": "Explain what happened to web1 last night",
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
    help="How many VMs the cluster has.",
)
@click.option(
    "--seed",
    type=int,
    default=1,
    show_default=True,
    metavar="S",
    help="Random seed for the names and sizes.",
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
    help="The scenario to play. See the list below.",
)
@click.option("--tour", is_flag=True, help="Play a guided tour. Press any key to take over.")
@AT
@takes_session
@click.pass_context
def demo(
    ctx: click.Context,
    session: Session,
    nodes: int,
    vms: int,
    seed: int,
    speed: float,
    scenario: str | None,
    tour: bool,
    at: str | None,
) -> int | None:
    """Open the board on a simulated cluster, or run a COMMAND against that cluster.

    Each run starts with a new cluster, and leaves nothing behind on this machine. On the board, use
    a node's menu to simulate a failure of the node, and to power it on again.
    """
    session = replace(session, is_demo=True)
    if tour:
        own = [
            name
            for name in ("nodes", "vms", "seed", "scenario", "at")
            if ctx.get_parameter_source(name) is not ParameterSource.DEFAULT
        ]
        if own or ctx.invoked_subcommand:
            other = f"--{own[0]}" if own else ctx.invoked_subcommand
            raise click.UsageError(f"--tour has its own cluster and scenario, so leave out {other}")
        scenario = "calm"
    if ctx.invoked_subcommand is not None:
        if at is not None:
            raise click.UsageError(f"--at applies to the board, not to {ctx.invoked_subcommand}")
        watching = ctx.invoked_subcommand == "watch"
        name, ahead_s = (scenario, 0.0) if watching else (scenario or "calm", _UNFOLDED_S)

        def connect(target: Target) -> SimulatedBackend:
            backend = SimulatedBackend(
                nodes, vms, seed, speed, name, target.read_only, lambda: time.time() - ahead_s
            )
            backend.world.advance(ahead_s)
            return backend

        ctx.with_resource(_keep_state_in(ctx.with_resource(journal_directory())))
        ctx.obj = replace(session, connect=connect, connect_past=lambda to: connect(to).record)
        return None
    target, then = session.prepare(), moment_of(at)
    if tour and target.read_only:
        raise click.UsageError("--tour moves a simulated VM, so it cannot be read-only")
    need_terminal()
    from tui.app import VmferryApp
    from tui.cli.launcher import show_board
    from tui.tour import TourApp

    backend = SimulatedBackend(nodes, vms, seed, speed, scenario or "calm", target.read_only)
    backend.restores_power = True
    backend.power_switches = Mains(backend.world.state)
    if scenario is None:
        furnish_plain_demo(backend.world)
    with journal_directory() as directory:
        return show_board(
            backend,
            target,
            Journal(directory),
            clock=lambda: backend.world.state.now,
            at=then,
            app_class=TourApp if tour else VmferryApp,
        )
