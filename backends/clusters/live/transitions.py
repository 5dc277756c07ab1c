"""Asks the cluster's own scheduler about every state that commands lead through.

Pacemaker acts on the state after each command, on the moment between a deleted history and the
next probe, and on what each of its own transitions leaves.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from lxml import etree

from backends.aio.threads import run_in_thread
from backends.backend import CommandResult
from backends.model.effects import probed_by
from backends.model.errors import BadAnswer
from backends.model.plan import Action, ActionKind, Command, Transition, drop_pending
from backends.model.shell import TEMPORARY_DIRECTORY
from backends.pacemaker.cib.agent_attributes import set_agent_attributes
from backends.pacemaker.cib.arrivals import record_arrivals
from backends.pacemaker.cib.edits import erase_history
from backends.pacemaker.scheduler.moves import commands_request, parse_single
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
CIB_shadow_dir=$dir crm_simulate -p -S -O "$dir/after" >/dev/null
cat "$dir/after"
"""
)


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


class _Scheduler:
    def __init__(self, original: bytes, run: RunScript) -> None:
        self._original = original
        self._run = run
        self._pending: Transition | None = None
        self._decisions: list[Transition] = []
        self._last: tuple[bytes, Transition] | None = None

    async def decide(self, argv: Sequence[str], cib: bytes) -> Transition:
        """Return the actions in this state, without those that the cluster takes anyway."""
        actions = await self._ask(argv, cib)
        if actions and self._pending is None:
            request = await run_in_thread(commands_request, self._original, ())
            self._pending = await self._ask(*request)
        self._decisions.append(actions)
        return drop_pending(actions, filter(self._is_still_due, self._pending or ()))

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
        decided = self._decisions[-1]
        if sum(action.kind is ActionKind.MIGRATE for action in decided) >= MANY_MIGRATIONS:
            arrived, recorded = await run_in_thread(record_arrivals, cib, decided)
            rest = {action.what for action in decided if action not in recorded}
            # Anything else would belong to the next transition, and be carried out unseen.
            if {action.what for action in await self._ask(argv, arrived)} == rest:
                if not rest:
                    return arrived
                cib = arrived
        saved = await self._run(("sh", "-c", _CARRY_OUT, "vmferry"), cib)
        return await run_in_thread(self._with_status, cib, saved.stdout, actions)

    def _with_status(self, cib: bytes, saved: bytes, actions: Transition) -> bytes:
        root, status = parse(cib, "cibadmin"), parse(saved, "crm_simulate").find("status")
        if status is None:
            raise BadAnswer("crm_simulate saved a CIB without a status section")
        # Within one second, Pacemaker 3.0 takes an old migration for the newest.
        for operation in status.iter("lrm_rsc_op"):
            if changed_at := number(operation.get("last-rc-change")):
                operation.set("last-rc-change", str(changed_at - 1))
        root[:] = [*root.iterfind("configuration"), status]
        possible = [action for action in actions if not action.is_blocked]
        set_agent_attributes(root, possible, parse(self._original, "cibadmin"))
        return etree.tostring(root)


def _without_history(cib: bytes, step: Sequence[Command]) -> bytes | None:
    """Return the CIB before the probes of this step; `None` if it is the same as after them."""
    if not (probes := probed_by(step)):
        return None
    root = parse(cib, "cibadmin")
    erased = [erase_history(root, resource, node) for resource, node in probes]
    return etree.tostring(root) if any(erased) else None
