"""Runs the command line, and turns errors into messages and exit codes."""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Sequence
from itertools import pairwise
from typing import NoReturn

import click

from backends.model.errors import VmferryError
from backends.model.report import Viewing
from tui.cli.connect import connect_live, connect_past
from tui.cli.exits import ExitCode, exit_code
from tui.cli.group import COMMANDS, vmferry
from tui.cli.logfile import log_to
from tui.cli.output import STDERR, STDOUT, Tone, discard_output, say
from tui.cli.session import Connect, ConnectPast, Session
from tui.cli.suggestions import intended_option

COMPLETE = "_VMFERRY_COMPLETE"
"""Set by the shell when it asks for completions. The name is click's."""


def main(args: Sequence[str] | None = None, *, connect: Connect = connect_live) -> NoReturn:
    """Run the command line and exit with its code."""
    if COMPLETE in os.environ:
        from click.shell_completion import add_completion_class

        from tui.cli.bash import BashCompletion

        add_completion_class(BashCompletion)
        discard_output(STDERR)  # the operator is typing there
    sys.exit(run_command_line(sys.argv[1:] if args is None else args, connect))


def run_command_line(
    args: Sequence[str], connect: Connect, connect_past: ConnectPast = connect_past
) -> int:
    """Run one command line and return its exit code, whatever happens."""
    for stream in (sys.stdout, sys.stderr):
        if hasattr(stream, "reconfigure"):
            stream.reconfigure(errors="replace")
    log_to(None)
    try:
        code = vmferry.main(
            list(args),
            prog_name="vmferry",
            complete_var=COMPLETE,
            standalone_mode=False,
            obj=Session(connect, connect_past),
        )
        return int(code or ExitCode.DONE)
    except VmferryError as error:
        logging.info("ended by an error", exc_info=True)
        return _fail(args, error.text, error.fix, exit_code(error), error.ending)
    except click.ClickException as error:
        if isinstance(error, click.NoSuchOption):
            what, fix = error.message, intended_option(error)
        else:
            what, fix = error.format_message(), None
        return _fail(args, what, fix or f"see `{_help_of(error)}`", ExitCode.USAGE)
    except click.Abort:
        return ExitCode.INTERRUPTED
    except Exception as error:  # noqa: BLE001  its traceback is saved
        from tui.bugs import describe_bug, save_bug  # late: it would slow down each start

        return _fail(args, describe_bug(error), save_bug(error), ExitCode.FAILED)
    finally:
        Viewing.report = None


def _fail(
    args: Sequence[str], what: str, fix: str | None, code: int, ending: str | None = None
) -> int:
    """A monitoring system reads stdout, and has its own exit codes."""
    if _command_of(args) == "check":
        from tui.cli.commands.check import report_unknown

        return report_unknown(what)
    _complain(what, fix=fix, ending=ending)
    return code


def _command_of(args: Sequence[str]) -> str | None:
    """The command that is meant, also in a line that cannot be parsed."""
    options = (each for each in vmferry.params if isinstance(each, click.Option))
    take_values = {name for each in options if not each.is_flag for name in each.opts}
    words = (word for before, word in pairwise(("", *args)) if before not in take_values)
    return next((word for word in words if word in COMMANDS and word != "demo"), None)


def _help_of(error: click.ClickException) -> str:
    ctx = error.ctx if isinstance(error, click.UsageError) else None
    if ctx is None or ctx.command.hidden:
        return "vmferry --help"
    return f"{ctx.command_path} --help"


def _complain(what: str, *, fix: str | None = None, ending: str | None = None) -> None:
    try:
        say(f"vmferry: {what}", Tone.BAD, err=True)
        if fix:
            say(f"  → {fix}", err=True)
        if ending:
            say(ending, err=True)
    except OSError:  # nobody reads the output any more
        discard_output(STDOUT, STDERR)
