"""The group of commands. A command's module is imported only when it runs, so `status`
starts fast."""

from __future__ import annotations

from importlib import import_module
from itertools import chain, takewhile
from typing import Any

import click

from backends.model.errors import Unknown
from tui.cli.board import AT, board, open_board
from tui.cli.context import takes_session
from tui.cli.exits import ExitCode
from tui.cli.options import Command
from tui.cli.output import STDERR, STDOUT, discard_if_terminal_lost, discard_output
from tui.cli.session import Session
from tui.cli.suggestions import intended_command, is_known_host, suggest

SECTIONS = {
    "Commands that change nothing": (
        *("status", "resources", "watch", "since", "why", "logs"),
        *("report", "preview", "doctor", "audit", "check"),
    ),
    "Commands that change a VM": (
        *("move", "migrate", "abort", "start", "stop", "restart", "ban", "prefer"),
        *("clear", "cleanup", "refresh", "manage", "unmanage", "fix", "adopt", "release"),
    ),
    "Commands that change a node": (
        "evacuate",
        "unstandby",
        "failback",
        "fence-test",
        "confirm-fencing",
    ),
    "Commands that change the cluster": (
        "balance",
        "rolling-reboot",
        "shutdown-cluster",
        "start-cluster",
        "maintenance",
        "undo",
    ),
    "Other commands": ("console", "demo", "completion"),
}
"""The commands as the help lists them. Each is a module of `tui.cli.commands` with a function of
the same name."""

COMMANDS = tuple(chain.from_iterable(SECTIONS.values()))

UNLISTED = frozenset({"migrate", "preview"})
"""Commands that only the manual lists, because a newer one does the same."""

FORMER_NAMES = {"fenced": "confirm-fencing"}
"""Earlier names of commands. They go on working, and the help does not list them."""

HOST = (
    "HOST is any node of the cluster, written as for ssh. Without one, vmferry uses the default "
    "cluster of the configuration file, or the cluster that this machine belongs to."
)

MANUAL = (
    "The manual is in /usr/share/doc/vmferry, or in share/doc/vmferry of the archive or the Python "
    "environment. Start with README.md, or with docs/safety.md in an emergency."
)

LATER = frozenset(
    {"shutdown-cluster", "start-cluster", "move", "console", "fix", "adopt", "release"}
)
"""Commands whose names earlier versions took for hosts. A known host keeps its name."""

NOT_YET = frozenset({"record", "replay"})
"""Names of commands that later versions will have. They are never taken for a host."""


class Group(Command, click.Group):
    """If the first word is not a command, it is a HOST, and the board opens."""

    lists_common_options = True

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        cmd_name = FORMER_NAMES.get(cmd_name, cmd_name)
        if cmd_name not in COMMANDS:
            return None
        name = cmd_name.replace("-", "_")
        command: click.Command = getattr(import_module(f"tui.cli.commands.{name}"), name)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        is_host = args[0] in LATER and not ctx.resilient_parsing and _is_host(ctx, args[0])
        if (args[0] in COMMANDS or args[0] in FORMER_NAMES) and not is_host:
            return super().resolve_command(ctx, args)
        if ctx.resilient_parsing:  # for the completion, which shows no errors
            return board.name, board, args
        if args[0] in NOT_YET:
            raise click.UsageError(
                f"this version has no command {args[0]!r} (for a host, use --host {args[0]})",
                ctx,
            )
        words = list(takewhile(lambda word: not word.startswith("-"), args))
        for position, word in enumerate(words):
            if word in LATER:
                continue
            if word in COMMANDS:
                raise click.UsageError(
                    f"{word!r} is a command and comes first: vmferry {word} … "
                    f"(for a host, use --host {word})",
                    ctx,
                )
            self._refuse_misspelt(ctx, word, [*args[:position], *args[position + 1 :]])
        return board.name, board, args

    def _refuse_misspelt(self, ctx: click.Context, word: str, others: list[str]) -> None:
        """Raise `Unknown` if this word is probably not a host but a command."""
        intended = intended_command(word, COMMANDS)
        if intended is None or _is_host(ctx, word):
            return
        raise Unknown(
            f"there is no command {word!r}",
            fix=f"did you mean {suggest(word, intended, others, COMMANDS)}? "
            f"If it is a host: --host {word}",
        )

    def invoke(self, ctx: click.Context) -> Any:
        try:
            return super().invoke(ctx)
        except BrokenPipeError:
            discard_output(STDOUT, STDERR)
            return ExitCode.DONE
        except OSError:
            if not discard_if_terminal_lost():
                raise
            return ExitCode.INTERRUPTED

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        for title, names in SECTIONS.items():
            commands = [
                (name, self.get_command(ctx, name)) for name in names if name not in UNLISTED
            ]
            with formatter.section(title):
                formatter.write_dl(
                    [(name, each.short_help or "") for name, each in commands if each]
                )
        super().format_options(ctx, formatter)


def _is_host(ctx: click.Context, word: str) -> bool:
    return is_known_host(word, ctx.params["ssh_config"], ctx.params["known_hosts"])


@click.group(
    cls=Group,
    invoke_without_command=True,
    no_args_is_help=False,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
    subcommand_metavar="[HOST]... | COMMAND",
    examples={
        "vmferry alpha": "Open the board of the cluster that alpha belongs to",
        "vmferry alpha --at 02:13": "Show it as it was at 02:13",
        "vmferry move --help": "Describe a command, with examples",
    },
    epilog=f"{HOST} Exit codes: {', '.join(f'{code} {code.meaning}' for code in ExitCode)}."
    f"\n\n{MANUAL}",
)
@click.version_option(package_name="vmferry", message="%(package)s %(version)s")
@AT
@takes_session
@click.pass_context
def vmferry(ctx: click.Context, session: Session, at: str | None) -> int | None:
    """Show the virtual machines of a Pacemaker cluster live, and move them between its nodes.

    Without a command, the board opens: drag a VM to another node, or press m.
    """
    if ctx.invoked_subcommand is None:
        return open_board(session, at)
    if at is None:
        return None
    if ctx.invoked_subcommand == board.name:
        raise click.UsageError("--at comes after the HOST", ctx)
    raise click.UsageError(f"--at belongs to the board, not to {ctx.invoked_subcommand}", ctx)
