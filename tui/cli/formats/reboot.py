"""Prints the plan of a rolling reboot, as text and for scripts."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from backends.model.plan import Command
from backends.operations.evacuation.rules import Outcome
from backends.operations.reboot.rules import WAY, RollingRebootPlan, Turn
from tui.cli.formats.cluster import command_document
from tui.cli.output import Tone, say


def show_plan(plan: RollingRebootPlan, *, err: bool) -> None:
    names = ", ".join(plan.reboot.nodes) or "no node"
    say(f"rolling reboot: {names}", Tone.STRONG, err=err)
    _show_turns(plan, err=err)
    for node, why in plan.left_out.items():
        say(f"{node} is left out: {why}", Tone.WARNING, err=err)
    for vm in (vm for vms in plan.undecided.values() for vm in vms):
        say(f"  decide with --restart {vm} or --shut-down {vm}", Tone.WARNING, err=err)
    for problem in plan.problems:
        say(f"warning: {problem.text}", Tone.WARNING, err=err)
    if plan.duration_text:
        say(plan.duration_text, err=err)


def show_rest(plan: RollingRebootPlan, *, err: bool) -> None:
    _show_turns(plan, err=err)
    if plan.later:
        say(f"planned when their turn comes: {', '.join(plan.later)}", err=err)
    for problem in plan.problems:
        say(f"new since the plan: {problem.text}", Tone.WARNING, err=err)


def _show_turns(plan: RollingRebootPlan, *, err: bool) -> None:
    show_commands(plan.marks, err=err)
    for turn in plan.turns:
        say(f"{turn.node}", Tone.STRONG, err=err)
        for text, tone in _fates(turn):
            say(f"  {text}", tone, err=err)
        for warning in turn.evacuation.all_warnings(WAY):
            say(f"  warning: {warning}", Tone.WARNING, err=err)
        show_commands(turn.commands, err=err)
    if plan.last:
        say("at the end, on-fail is restored", Tone.STRONG, err=err)
        show_commands(plan.last, err=err)


def show_commands(commands: Iterable[Command], *, err: bool) -> None:
    for command in commands:
        where = f"  (on {command.node})" if command.node else ""
        say(f"  $ {command}{where}", Tone.QUIET, err=err)


def _fates(turn: Turn) -> Iterator[tuple[str, Tone]]:
    for vm in turn.shut_down:
        yield f"{vm} is shut down until {turn.node} is back", Tone.BAD
    for each in turn.evacuation.vms:
        where = f" → {each.goes_to(WAY)}" if each.goes_to(WAY) else ""
        if each.fate(WAY) is Outcome.LIVE:
            yield f"{each.vm} moves live{where}, and back", Tone.GOOD
        else:
            yield f"{each.vm} {each.fate(WAY).value}{where}, and again when it returns", Tone.BAD


def plan_document(plan: RollingRebootPlan) -> dict[str, object]:
    return {
        "nodes": [
            {
                "node": turn.node,
                "vms": [
                    {
                        "vm": each.vm,
                        "fate": each.fate(WAY).value,
                        "target": each.goes_to(WAY),
                        "why": each.why,
                    }
                    for each in turn.evacuation.vms
                ],
                "shut_down": list(turn.shut_down),
                "warnings": list(turn.evacuation.all_warnings(WAY)),
            }
            for turn in plan.turns
        ],
        "left_out": [
            {"node": node, "why": why, "undecided": list(plan.undecided.get(node, ()))}
            for node, why in plan.left_out.items()
        ],
        "later": list(plan.later),
        "stopped": list(plan.stopped),
        "problems": [each.text for each in plan.problems],
        "eta_s": plan.eta_s,
        "commands": list(map(command_document, plan.commands)),
    }
