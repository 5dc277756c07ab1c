"""Opens the demo, sends it random input, and raises the first fault."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from unittest.mock import patch

from textual import events
from textual.worker import Worker

from backends.clusters.simulated import SimulatedBackend
from backends.journal.store import Journal
from support.random_input.consent import ConsentWitness
from support.random_input.gestures import SIZES, Gesture, Gestures
from support.random_input.terminal import key, pass_turns, send
from support.virtual_clock import run_virtually
from tui.app import VmferryApp
from tui.dialogs.help import HelpScreen

_EPOCH = 1_750_000_000.0
_TURNS = (0, 0, 0, 1, 2, 3, 5, 8, 13, 21, 34)
_PAUSES_S = (0.001, 0.02, 0.05, 0.05, 0.1, 0.3, 1.0)
_ENDS_WITHIN_S = 600.0
_ENDLESS_CPU_S = 120.0
"""A step takes a thousandth of this. In an endless loop, no virtual time would pass."""
_MOST_ESCAPES = 20


def try_random_input(scenario: str, seed: int, steps: int, directory: Path) -> None:
    """If the input quits the app, a new one gets the remaining steps."""
    random = Random(f"{scenario} {seed}")

    async def run() -> int:
        return await _Session(scenario, random, Journal(directory / str(steps))).run(steps)

    while steps:
        steps -= run_virtually(run(), _EPOCH)


class _Session:
    def __init__(self, scenario: str, random: Random, journal: Journal) -> None:
        nodes, vms = random.choice(((3, 8), (3, 12), (4, 12), (4, 24)))
        backend = SimulatedBackend(nodes, vms, speed=random.choice((1, 5)), scenario=scenario)
        backend.restores_power = True
        self._app = VmferryApp(backend, journal, clock=lambda: backend.world.state.now)
        self._random = random
        self._gestures = Gestures(self._app, random)
        self._faults: list[BaseException] = []
        self._witness = ConsentWitness(self._app, self._faults.append)

    @property
    def _has_ended(self) -> bool:
        return bool(self._faults) or self._app.return_code is not None

    async def run(self, steps: int) -> int:
        """Return the number of steps taken."""
        taken, size = 1, self._random.choice(SIZES)
        with self._witness.watch(), self._collect_faults():
            async with (
                asyncio.timeout(_ENDS_WITHIN_S) as limit,
                self._app.run_test(size=size, notifications=True, tooltips=True),
            ):
                await asyncio.sleep(0.1)
                if not self._has_ended:
                    await self._perform(self._gestures.choose_opening(), is_patient=True)
                while taken < steps and not self._has_ended:
                    limit.reschedule(asyncio.get_running_loop().time() + _ENDS_WITHIN_S)
                    burst = min(steps - taken, self._random.choice((1, 1, 1, 2, 3, 6)))
                    await self._take_steps(burst)
                    taken += burst
                await self._require_answer()
        print(f"{taken} steps, {self._witness.writes} writes")  # noqa: T201
        return taken

    async def _take_steps(self, steps: int) -> None:
        """Several steps are a burst, in which nothing waits for the screen."""
        for _ in range(steps):
            if not self._has_ended:
                await self._perform(self._gestures.choose(), is_patient=steps == 1)
        await asyncio.sleep(self._random.choice(_PAUSES_S))

    async def _perform(self, gesture: Gesture, *, is_patient: bool) -> None:
        signal.setitimer(signal.ITIMER_VIRTUAL, _ENDLESS_CPU_S)
        turns = self._random.choice(((0,), _TURNS))
        for event in gesture:
            if isinstance(event, events.Event):
                self._send(event)
                await pass_turns(self._random.choice(turns))
            elif is_patient:
                await asyncio.sleep(event)
            if self._has_ended:
                return

    def _send(self, event: events.Event) -> None:
        screens = "/".join(type(screen).__name__ for screen in self._app.screen_stack)
        print(f"{asyncio.get_running_loop().time():8.3f} {screens} {event!r}")  # noqa: T201
        event.time -= 1e-6  # On a real clock, what is drawn after it has a later time.
        self._witness.see(event)
        send(self._app, event)

    async def _require_answer(self) -> None:
        """Esc has to lead back to the present cluster, where the help has to open."""
        for _ in range(_MOST_ESCAPES):
            for name in ("ctrl+g", "escape", "escape", "?"):  # The first leaves a console.
                if self._has_ended:
                    return
                self._send(key(name))
                await asyncio.sleep(0.1)
                if name == "escape" and self._app.screen_stack[1:]:
                    break
            else:
                if self._has_ended or isinstance(self._app.screen, HelpScreen):
                    return
        raise AssertionError(f"the board no longer answers: {self._app.screen_stack}")

    @contextmanager
    def _collect_faults(self) -> Iterator[None]:
        """Also those that the app survives: of workers, and of tasks that nobody awaits."""
        handle, work = self._app._handle_exception, Worker.run

        def note_crash(error):
            self._faults.append(error)
            handle(error)

        async def watch_worker(worker):
            try:
                return await work(worker)
            except Exception as error:
                self._faults.append(error)
                raise

        def note_lost(_loop, context):
            self._faults.append(context.get("exception") or AssertionError(context["message"]))

        def interrupt(*_):
            raise AssertionError("the board no longer answers: an endless loop")

        asyncio.get_running_loop().set_exception_handler(note_lost)
        previous = signal.signal(signal.SIGVTALRM, interrupt)
        try:
            with (
                patch.object(self._app, "_handle_exception", note_crash),
                patch.object(self._app, "_print_error_renderables"),
                patch.object(Worker, "run", watch_worker),
                patch("subprocess.Popen.__init__", side_effect=AssertionError("a real process")),
            ):
                yield
        finally:
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)
            signal.signal(signal.SIGVTALRM, previous)
            if self._faults:
                raise self._faults[0]
