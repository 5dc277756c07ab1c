"""Asks the operator to confirm an action, unless an option has confirmed it beforehand."""

from __future__ import annotations

import asyncio
import sys
import termios

import click

from backends.model.errors import Refused
from tui.cli.output import literal


async def consent(
    name: str,
    reboots: tuple[str, ...],
    *,
    yes: bool,
    allow_reboot: bool,
    question: str,
    accepted: str = "the reboot",
) -> None:
    """Return if the action on the VM or node `name` may go ahead. `reboots`: the guests that it
    stops. `accepted`: what typing the name accepts.

    Raises `Refused` otherwise. A plain yes never stops a guest: that takes `--allow-reboot`, or the
    name typed.
    """
    if yes:
        if reboots and not allow_reboot:
            raise Refused(
                f"--yes does not cover the stop or reboot of {', '.join(reboots)}",
                where=name,
                fix="add --allow-reboot to accept it; nothing was changed",
            )
        return
    if not can_ask():
        raise Refused(
            "there is no terminal to confirm on",
            where=name,
            fix="add --yes to go ahead without being asked; nothing was changed",
        )
    if reboots:
        given = await ask(f"{question} Type {name} to confirm {accepted}: ") == name
    else:
        given = (await ask(f"{question} [y/N] ")).lower() in ("y", "yes")
    if not given:
        raise Refused("not confirmed", where=name, fix="nothing was changed")


def can_ask() -> bool:
    """Whether there is a terminal to ask on."""
    return sys.stdin.isatty() and sys.stderr.isatty()


async def ask(question: str) -> str:
    """Read one line from the terminal, while the event loop keeps processing cluster updates.

    Raises `Refused` at the end of input, which is neither an answer nor an empty line.
    """
    descriptor = sys.stdin.fileno()
    # Discard what was typed before the question was shown: it is no answer to it.
    termios.tcflush(descriptor, termios.TCIFLUSH)
    click.echo(literal(question), nl=False, err=True)
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    loop.add_reader(descriptor, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_reader(descriptor)
    line = sys.stdin.readline()
    if not line:
        what = "not confirmed: the input ended before an answer"
        raise Refused(what, fix="nothing was changed")
    return line.strip()
