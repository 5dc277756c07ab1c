"""Asks the operator to confirm an action, unless an option has confirmed it beforehand."""

from __future__ import annotations

import asyncio
import sys
import termios

import click

from backends.model.errors import Refused
from backends.model.text import some_of
from backends.operations.execution import require_possible
from backends.operations.planning.proposal import LOSE, OVERFILL, UNCHECKED, AnyProposal
from tui.cli.formats.proposal import show_proposal
from tui.cli.output import literal
from tui.cli.runner.options import ChangeOptions


async def obtain_consent(proposal: AnyProposal, given: ChangeOptions) -> AnyProposal:
    """The proposal or its fallback, whichever is confirmed in full. Raises `Refused`.

    A plain yes never stops a guest: that takes `--allow-reboot`, or a typed word.
    """
    shown = first_choice(proposal, given)
    require_possible(shown)
    if given.yes:
        _require_options(shown, given)
        return shown
    if not can_ask():
        why = "there is no terminal to confirm on"
        raise _refuse(proposal, why, "add --yes to go ahead without being asked; ")
    word = next(iter(proposal.stakes.words or shown.stakes.words), proposal.name)
    if shown.stakes.purpose:
        await _expect(shown, f"{shown.title}? Type {word} to {shown.stakes.purpose}: ", word)
    elif (await ask(f"{shown.title}? [y/N] ")).lower() not in ("y", "yes"):
        raise _refuse(proposal, "not confirmed")
    overfill, may_overfill = f"overfill {some_of(proposal.stakes.overfilled)}", given.allow_overfill
    if (
        shown is not proposal
        and proposal.refusal is None
        and (proposal.stakes.purpose or proposal.stakes.overfilled)
    ):
        show_proposal(proposal, err=True, details=given.shows_details, verbose=given.verbose)
        word, purpose = (
            (word, proposal.stakes.purpose) if proposal.stakes.purpose else (OVERFILL, overfill)
        )
        if await ask(f"Type {word} to {purpose}, or Enter to do without: ") == word:
            shown, may_overfill = proposal, may_overfill or not proposal.stakes.purpose
    if shown.stakes.overfilled and not may_overfill:
        await _expect(
            shown, f"Type {OVERFILL} to overfill {some_of(shown.stakes.overfilled)}: ", OVERFILL
        )
    if shown.stakes.losses and not given.allow_state_loss:
        await _expect(shown, f"Type {LOSE} to accept that {_list_losses(shown)}: ", LOSE)
    if shown.stakes.needs_unchecked and not given.allow_unchecked:
        await _expect(shown, f"Type {UNCHECKED} to go on without these checks: ", UNCHECKED)
    return shown


def first_choice(proposal: AnyProposal, given: ChangeOptions) -> AnyProposal:
    """What a plain yes confirms."""
    is_allowed = given.allow_reboot
    if proposal.stakes.overfilled:
        is_allowed = given.allow_overfill and (given.allow_reboot or not proposal.stakes.stopped)
    return proposal if is_allowed else proposal.fallback or proposal


def _require_options(proposal: AnyProposal, given: ChangeOptions) -> None:
    """Who types `vmferry restart web1 --yes` has accepted that the guest of web1 is stopped, but
    not that others are."""
    busy = [vm for verdict in proposal.migrations.verdicts for vm in verdict.busy]
    if busy and not given.allow_reboot:
        why = f"{some_of(busy)} cannot migrate while libvirt runs a backup or another job on it"
        raise _refuse(proposal, why, "wait for it to end, then try again; ")
    others = [vm for vm in proposal.stakes.stopped if vm not in proposal.stakes.requested]
    if others and not given.allow_reboot:
        why = f"--yes does not cover the stop or reboot of {', '.join(others)}"
        raise _refuse(proposal, why, "add --allow-reboot to accept it; ")
    failing = [vm for verdict in proposal.migrations.verdicts for vm in verdict.expected_failures]
    if failing and not given.allow_reboot:
        why = f"--yes does not cover a migration that is expected to fail ({', '.join(failing)})"
        raise _refuse(proposal, why, "add --allow-reboot to try it anyway; ")
    if proposal.stakes.overfilled and not given.allow_overfill:
        why = f"--yes does not cover overfilling {some_of(proposal.stakes.overfilled)}"
        raise _refuse(proposal, why, "add --allow-overfill to accept it; ")
    if proposal.stakes.losses and not given.allow_state_loss:
        why = f"--yes does not cover a loss of state: {_list_losses(proposal)}"
        raise _refuse(
            proposal, why, "see the plan and `vmferry doctor`, or add --allow-state-loss; "
        )
    if proposal.stakes.needs_unchecked and not given.allow_unchecked:
        why = (
            f"--yes does not cover what was not checked: {'; '.join(proposal.briefing.not_checked)}"
        )
        raise _refuse(proposal, why, "try again, or add --allow-unchecked; ")


def _list_losses(proposal: AnyProposal) -> str:
    return "; ".join(dict.fromkeys(each.summary for each in proposal.stakes.losses))


async def _expect(proposal: AnyProposal, question: str, word: str) -> None:
    if await ask(question) != word:
        raise _refuse(proposal, "not confirmed")


def _refuse(proposal: AnyProposal, why: str, fix: str = "") -> Refused:
    return Refused(why, where=proposal.name, fix=f"{fix}nothing was changed")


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
