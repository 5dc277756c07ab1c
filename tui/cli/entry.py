"""Runs the command line, and turns errors into messages and exit codes."""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Sequence
from typing import NoReturn

import click

from backends.model.errors import VmferryError
from tui.cli.connect import connect_live, connect_past
from tui.cli.exits import ExitCode, exit_code
from tui.cli.group import vmferry
from tui.cli.logfile import log_to
from tui.cli.output import STDERR, STDOUT, Tone, discard_output, say
from tui.cli.session import Connect, ConnectPast, Session
from tui.cli.suggestions import intended_option

COMPLETE = "_VMFERRY_COMPLETE"
"""Set by the shell when it asks for completions. The name is click's."""


def main(args: Sequence[str] | None = None, *, connect: Connect = connect_live) -> NoReturn:
    """Run the command line and exit with its code."""
    if COMPLETE in os.environ:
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
        _complain(error.text, fix=error.fix)
        return exit_code(error)
    except click.ClickException as error:
        if isinstance(error, click.NoSuchOption):
            what, fix = error.message, intended_option(error)
        else:
            what, fix = error.format_message(), None
        _complain(what, fix=fix or f"see `{_help_of(error)}`")
        return ExitCode.USAGE
    except click.Abort:
        return ExitCode.INTERRUPTED
    except Exception as error:
        logging.exception("a bug in vmferry")
        what = f"a bug in vmferry: {type(error).__name__}: {error}"
        _complain(what, fix="run it again with --log FILE, and report the bug with that file")
        return ExitCode.FAILED


def _help_of(error: click.ClickException) -> str:
    ctx = error.ctx if isinstance(error, click.UsageError) else None
    if ctx is None or ctx.command.hidden:
        return "vmferry --help"
    return f"{ctx.command_path} --help"


def _complain(what: str, *, fix: str | None = None) -> None:
    try:
        say(f"vmferry: {what}", Tone.BAD, err=True)
        if fix:
            say(f"  → {fix}", err=True)
    except OSError:  # nobody reads the output any more
        discard_output(STDOUT, STDERR)
