"""Asks the cluster's own scheduler about every state that commands lead through.

Pacemaker acts on the state after each command, on the moment between a deleted history and the
next probe, and on what each of its own transitions leaves.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from lxml import etree
from msgspec import Struct

from backends.aio.threads import run_in_thread
from backends.backend import CommandResult
from backends.model.effects import probed_by
from backends.model.errors import BadAnswer
from backends.model.plan import Action, ActionKind, Command, Transition, drop_pending
from backends.model.shell import TEMPORARY_DIRECTORY
from backends.pacemaker.cib.agent_attributes import set_agent_attributes
from backends.pacemaker.cib.arrivals import record_arrivals
from backends.pacemaker.cib.edits import erase_history
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.scheduler.moves import (
    commands_request,
    has_succeeded,
    is_little_work,
    parse_single,
    script,
    split_answer,
)
from backends.pacemaker.xml import number, parse

RunScript = Callable[[Sequence[str], bytes], Awaitable[CommandResult]]
"""Runs a command with this stdin on a node."""

MOST_TRANSITIONS = 6
"""After one step. With some configurations the scheduler never comes to rest."""
MANY_MIGRATIONS = 5
"""From here on, one more run of the scheduler costs less than their simulated actions."""

_CARRY_OUT = (
    TEMPORARY_DIRECTORY
    + r"""
unset CIB_shadow
CIB_shadow_dir=$dir crm_simulate -p -S -O "$dir/after" >/dev/null
cat "$dir/after"
"""
)

_MANY = "*".join(["'action=\"migrate\"'"] * MANY_MIGRATIONS)
_LOOK_AHEAD = TEMPORARY_DIRECTORY + script(rf"""
head -c "$1" >"$dir/original" && cat >"$dir/cib" || exit
answer=$(simulate -R <"$dir/cib"); printf '%s\n' "$answer"
case $answer in *'<rsc_action '* | *'<node_action '*) ;; *) exit ;; esac
simulate -R <"$dir/original"
case $answer in *{_MANY}*) exit ;; esac
crm_simulate -p -S -O "$dir/after" <"$dir/cib" >/dev/null
cat "$dir/after"; ended
simulate -R <"$dir/after"
""")
"""Gets the cluster's own CIB, whose size is the argument, and then a changed one. It prints the
decision on the second. If that has actions, it goes on with what would be asked next: the decision
on the first and, unless there are `MANY_MIGRATIONS`, the CIB after these actions and the decision
on that."""


async def simulate_states(
    cib: bytes, steps: Sequence[Sequence[Command]], run: RunScript
) -> tuple[Transition, ...]:
    """See `Backend.simulate_states`. Raises `CommandFailed`, `BadAnswer`, and what `run` raises."""
    scheduler = _Scheduler(cib, run)
    transitions: list[Transition] = []
    for step in steps:
        argv, cib = await run_in_thread(commands_request, cib, step)
        if unprobed := await run_in_thread(_without_history, cib, step):
            probed = {resource for resource, _ in probed_by(step)}
            actions = await scheduler.decide(argv, unprobed)
            # Actions on the probed resource itself wait for the probe, which cancels them.
            transitions.append(tuple(each for each in actions if each.primitive not in probed))
        earlier: set[Action] = set()
        for _ in range(MOST_TRANSITIONS):
            actions = tuple(a for a in await scheduler.decide(argv, cib) if a.what not in earlier)
            transitions.append(actions)
            earlier.update(action.what for action in actions)
            if all(action.is_blocked for action in actions):
                break
            cib = await scheduler.carry_out(argv, cib, actions)
    return tuple(filter(None, transitions))


class _Ahead(Struct, frozen=True):
    cib: bytes
    saved: bytes
    """After the transition, as crm_simulate has saved it."""
    decision: Transition
    """On `saved`."""


class _Scheduler:
    def __init__(self, original: bytes, run: RunScript) -> None:
        self._original = original
        self._run = run
        self._pending: Transition | None = None
        self._decisions: list[Transition] = []
        self._last: tuple[bytes, Transition] | None = None
        self._ahead: _Ahead | None = None
        self._has_carried_out = False

    async def decide(self, argv: Sequence[str], cib: bytes) -> Transition:
        """Return the actions in this state, without those that the cluster takes anyway."""
        if self._pending is None and is_little_work(cib, runs=4) and not self._is_last(cib):
            await self._look_ahead(cib)
        actions = await self._ask(argv, cib)
        if actions and self._pending is None:
            request = await run_in_thread(commands_request, self._original, ())
            self._pending = await self._ask(*request)
        self._decisions.append(actions)
        return drop_pending(actions, filter(self._is_still_due, self._pending or ()))

    async def _look_ahead(self, cib: bytes) -> None:
        """Ask in one command what takes four. A part that has failed is asked again by itself."""
        _, original = await run_in_thread(commands_request, self._original, ())
        argv = ("sh", "-c", _LOOK_AHEAD, "vmferry", str(len(original)))
        answer = await self._run(argv, original + cib)

        def read(part: bytes) -> Transition:
            return parse_single(part, answer.stderr, answer.exit_status)

        self._last = cib, read(answer.stdout)
        match split_answer(answer.stdout) if has_succeeded(answer.stdout) else ():
            case [_, pending]:
                self._pending = read(pending)
            case [_, pending, saved, then]:
                self._pending = read(pending)
                self._ahead = _Ahead(cib, saved.rpartition(b"#vmferry")[0], read(then))

    def _is_last(self, cib: bytes) -> bool:
        return self._last is not None and self._last[0] == cib

    def _is_still_due(self, action: Action) -> bool:
        """A migration that one state has called off is a new one if a later state has it again."""
        return action.kind is not ActionKind.MIGRATE or all(action in d for d in self._decisions)

    async def _ask(self, argv: Sequence[str], cib: bytes) -> Transition:
        if self._last is None or self._last[0] != cib:
            answer = await self._run(argv, cib)
            output = answer.stdout, answer.stderr, answer.exit_status
            self._last = cib, await run_in_thread(parse_single, *output)
        return self._last[1]

    async def carry_out(self, argv: Sequence[str], cib: bytes, actions: Transition) -> bytes:
        """Return the CIB once the transition that was decided last has succeeded."""
        is_first, self._has_carried_out = not self._has_carried_out, True
        if is_first and (ahead := self._ahead) is not None and ahead.cib == cib:
            after = await run_in_thread(self._with_status, cib, ahead.saved, actions)
            if await run_in_thread(_is_same_cib, after, ahead.saved):
                self._last = after, ahead.decision
            return after
        decided = self._decisions[-1]
        if sum(action.kind is ActionKind.MIGRATE for action in decided) >= MANY_MIGRATIONS:
            arrived, recorded = await run_in_thread(record_arrivals, cib, decided)
            rest = {action.what for action in decided if action not in recorded}
            # Anything else would belong to the next transition, and be carried out unseen.
            if {action.what for action in await self._ask(argv, arrived)} == rest:
                if not rest:
                    return arrived
                cib = arrived
        if not is_first:
            cib = await run_in_thread(_a_second_later, cib)
        saved = await self._run(("sh", "-c", _CARRY_OUT, "vmferry"), cib)
        return await run_in_thread(self._with_status, cib, saved.stdout, actions)

    def _with_status(self, cib: bytes, saved: bytes, actions: Transition) -> bytes:
        root, status = parse(cib, "cibadmin"), parse(saved, "crm_simulate").find("status")
        if status is None:
            raise BadAnswer("crm_simulate saved a CIB without a status section")
        root[:] = [*root.iterfind("configuration"), status]
        possible = [action for action in actions if not action.is_blocked]
        set_agent_attributes(root, possible, read_shared(self._original).root)
        return etree.tostring(root)


def _a_second_later(cib: bytes) -> bytes:
    """Within one second, Pacemaker 3.0 takes an old migration for the newest."""
    root = parse(cib, "cibadmin")
    for operation in root.iter("lrm_rsc_op"):
        if changed_at := number(operation.get("last-rc-change")):
            operation.set("last-rc-change", str(changed_at - 1))
    return etree.tostring(root)


def _is_same_cib(ours: bytes, saved: bytes) -> bool:
    """They differ if an agent sets an attribute, or if crm_simulate has converted the CIB."""

    def read(cib: bytes) -> list[tuple[object, ...]]:
        root = parse(cib, "crm_simulate")
        for name in ("num_updates", "cib-last-written"):
            root.attrib.pop(name, "")
        return [(e.tag, sorted(e.items()), len(e), (e.text or "").strip()) for e in root.iter("*")]

    return read(ours) == read(saved)


def _without_history(cib: bytes, step: Sequence[Command]) -> bytes | None:
    """Return the CIB before the probes of this step; `None` if it is the same as after them."""
    if not (probes := probed_by(step)):
        return None
    root = parse(cib, "cibadmin")
    erased = [erase_history(root, resource, node) for resource, node in probes]
    return etree.tostring(root) if any(erased) else None
