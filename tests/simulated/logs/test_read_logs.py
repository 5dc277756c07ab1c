"""The logs of the simulated cluster, read as those of a real one."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.cib import FENCE_PASSWORD
from backends.logs import reader as reading
from backends.logs.merge import MergedLog
from backends.logs.reader import LogPortion, read_logs, readable_nodes
from backends.model.commands import constraint_commands
from backends.model.findings import Facts, Probe
from backends.model.logs import Level, LogLine, LogRequest, Source
from backends.model.replace import replace
from support.waiting import PATIENCE_S


class Reader:
    """Reads in the background, and keeps everything."""

    def __init__(self, backend: SimulatedBackend, **request: object) -> None:
        self.backend = backend
        self.log = MergedLog(100_000)
        self.portions: list[LogPortion] = []
        domains = tuple(vm.domain or vm.id for vm in backend.cluster.vms)
        self.request = LogRequest(backend.world.state.now - 60, domains=domains, **request)  # type: ignore[arg-type]

    def take(self, portion: LogPortion) -> None:
        self.portions.append(portion)
        self.log.add(portion.lines)

    async def run(self, *, may_drop: bool = False) -> None:
        nodes = readable_nodes(self.backend.cluster)
        await read_logs(self.backend, nodes, self.request, self.take, may_drop=may_drop)

    async def until(self, what: Callable[[], object]) -> None:
        """Read until this is true."""
        task = asyncio.create_task(self.run(may_drop=True))
        async with asyncio.timeout(PATIENCE_S):
            while not what():
                await self.backend.advance(0.25)
                await asyncio.sleep(0.01)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)

    def first(self, text: str) -> LogLine:
        return next(line for line in self.log.lines if text in line.text)


class ExactAnswers(SimulatedBackend):
    """Answers without any delay, whatever else this machine does."""

    async def collect(self, node: str, probes: Sequence[Probe]) -> Facts:
        facts = await super().collect(node, probes)
        ahead_s = self.world.state.hosts[node].clock_ahead_s
        said_at = float(facts.outputs["clock"].stdout) - ahead_s
        return replace(facts, asked_at=said_at - 0.004, answered_at=said_at + 0.006)


def calm() -> SimulatedBackend:
    return SimulatedBackend(3, 12, 1, 0, "calm")


def readers(backend: SimulatedBackend) -> int:
    """Commands that read logs and have not ended."""
    return sum("logs" in s.command and s.duration_s is None for s in backend.commands.sent)


async def test_with_a_clock_2_s_ahead_the_cause_still_comes_before_its_effect() -> None:
    async with ExactAnswers(3, 12, 1, 0, "calm") as backend:
        source = backend.world.guest("web1").host
        target = next(
            name
            for name in ("alpha", "bravo", "charlie")
            if name not in (source, backend.world.state.dc)
        )
        backend.world.state.hosts[backend.world.state.dc or ""].clock_ahead_s = 2.0
        backend.world.execute(constraint_commands.move("web1", target).argv)
        await backend.advance(60)
        reader = Reader(backend)
        await reader.run()
        order = [
            "Initiating migrate_to operation web1_migrate_to_0",
            "Requesting local execution of migrate_to operation for web1",
            "Result of migrate_to operation for web1",
            "Requesting local execution of migrate_from operation for web1",
            "Result of migrate_from operation for web1",
        ]
        found = [reader.log.lines.index(reader.first(text)) for text in order]
        assert found == sorted(found)
        assert len({reader.first(text).node for text in order}) > 1


async def test_follow_survives_node_loss_and_leaves_no_reader() -> None:
    async with calm() as backend:
        reader = Reader(backend, follow=True)
        await reader.until(lambda: readers(backend) == 3)
        assert readers(backend) == 0
        reading_again = Reader(backend, follow=True)
        backend.world.kill("charlie")
        await reading_again.until(
            lambda: (
                any("A processor failed" in line.text for line in reading_again.log.lines)
                and any(gap.node == "charlie" for gap in reading_again.portions[-1].gaps)
            )
        )
        assert readers(backend) == 0


async def test_a_flood_is_bounded_and_what_was_dropped_is_counted() -> None:
    async with calm() as backend:
        logs, now = backend.world.state.logs, backend.world.state.now
        count = 5 * reading.MOST_PARSED
        reader = Reader(backend, follow=True)
        reading_limit, reading.MOST_WAITING = reading.MOST_WAITING, reading.MOST_PARSED
        try:
            task = asyncio.create_task(
                reader.until(lambda: reader.log.lines and reader.portions[-1].dropped)
            )
            for number in range(count):
                logs.write(
                    now, "alpha", "corosync", f"line {number}", Level.NOTICE, Source.COROSYNC
                )
            await task
        finally:
            reading.MOST_WAITING = reading_limit
        assert max(len(portion.lines) for portion in reader.portions) <= 3 * reading.MOST_PARSED
        assert reader.portions[-1].dropped + len(reader.log.lines) <= count


async def test_passwords_are_left_out_of_what_the_nodes_log() -> None:
    """One that was set, and that of a fence device, which its agent repeats without its name."""
    async with calm() as backend:
        logs, now = backend.world.state.logs, backend.world.state.now
        changed = "+  /cib/configuration/resources/nvpair[@id='f-passwd']:  @value=hunter2"
        for text in (changed, f"stderr: [ DEBUG: Sent: {FENCE_PASSWORD} ]"):
            logs.write(now, "alpha", "pacemaker-fenced", text, Level.INFO)
        reader = Reader(backend, level=Level.INFO)
        await reader.run()
        assert reader.first("f-passwd").text.endswith("@value=******")
        assert reader.first("DEBUG").text == "stderr: [ DEBUG: Sent: ****** ]"


async def test_without_dropping_everything_arrives() -> None:
    async with calm() as backend:
        logs, now = backend.world.state.logs, backend.world.state.now
        for number in range(15_000):
            logs.write(now, "alpha", "corosync", f"line {number}", Level.NOTICE, Source.COROSYNC)
        reader = Reader(backend)
        await reader.run()
        assert [line.text for line in reader.log.lines] == [f"line {n}" for n in range(15_000)]


async def test_a_log_that_may_not_be_read_says_so_and_the_others_are_read() -> None:
    async with calm() as backend:
        backend.world.state.hosts["bravo"].log_remarks = ("denied corosync /var/log/c.log",)
        backend.world.kill("charlie")
        await backend.advance(1)
        reader = Reader(backend)
        await reader.run()
        said = {gap.node: str(gap) for gap in reader.portions[-1].gaps}
        assert "not allowed to read /var/log/c.log" in said["bravo"]
        assert "charlie" in said and reader.log.lines


async def test_other_tasks_get_their_turn_while_a_flood_is_parsed(monkeypatch) -> None:
    parsed, at_once = [], []
    monkeypatch.setattr(reading, "masked", lambda text: parsed.append(text) or text)
    async with calm() as backend:
        state = backend.world.state
        for number in range(3000):
            state.logs.write(state.now, "alpha", "pacemaker-controld", f"line {number}")
        task = asyncio.create_task(Reader(backend).run())
        while not task.done():
            await asyncio.sleep(0)
            at_once.append(len(parsed))
            parsed.clear()
    assert sum(at_once) >= 3000 and max(at_once) <= 200
