"""What is running, with its step and what it waits for."""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.health.problems import Assessment
from backends.analysis.moves.forecast import Forecast, reboots_in_s
from backends.analysis.moves.queue import ItemState, QueueState
from backends.analysis.preconditions import unprotected
from backends.model.cluster import VM, Cluster, Migration, Phase
from backends.model.replace import replace
from backends.model.text import duration_text, percent_text, rate_text, some_of
from backends.operations.reboot.boot_id import BOOTS_WITHIN_S
from tui.session.reboot import RebootService, RebootState
from tui.session.runner import ActionRunner, RunningAction
from widgets.bars.tasks import Task
from widgets.base.lines import Span
from widgets.base.marks import FORECAST_MARKS, GUARDED, Tone
from widgets.base.text import sparkline
from widgets.board.cards import time_left_s
from widgets.details.chart import Samples


class TaskList:
    """Migrations and rolling reboots are read from the cluster, so those of others are listed,
    too."""

    def __init__(self, runner: ActionRunner, reboot: RebootService) -> None:
        self._runner = runner
        self._reboot = reboot
        self._gone_since: dict[str, float] = {}

    def current(
        self, cluster: Cluster, assessment: Assessment, queue: QueueState | None
    ) -> list[Task]:
        """The larger tasks first, then their migrations, those in trouble first."""
        actions = self._runner.under_way
        queue = queue if queue is not None and not queue.finished else None
        due = [node.name for node in cluster.nodes if node.rolling_reboot]
        self._gone_since = {
            node: self._gone_since.get(node, cluster.taken_at) for node in assessment.rebooting
        }
        state = self._reboot.state(cluster)
        reboot = self._reboot.action if state is not None else None
        tasks = list(self._rolling_reboot(cluster, state, queue)) if state is not None else []
        if due and state is None and self._reboot.action is None:
            tasks.append(_foreign_reboot(cluster, due))
        moving = {migration.vm for migration in cluster.migrations}
        shows_queue = queue is not None and bool(queue.items[1:] or queue.having(ItemState.QUEUED))
        listed = moving.union(item.vm for item in queue.items) if queue and shows_queue else moving
        for action in actions:
            if action is not reboot and (
                action.whole_node or action.is_rescue or listed.isdisjoint(action.vms)
            ):
                step = "moving its VMs" if action.node and shows_queue else self._step(action)
                title = f"◔ {action.what[:1].upper()}{action.what[1:]}"
                tasks.append(Task((title, Tone.BUSY), ((step, Tone.TEXT),)))
        if queue is not None and shows_queue:
            tasks.append(_queue(queue, sorted(moving), can_stop=reboot is None))
        migrations = (
            _migration(cluster, vm, migration, assessment.forecasts.get(vm.id))
            for migration in cluster.migrations
            if (vm := cluster.vm(migration.vm)) is not None
        )
        tasks += sorted(migrations, key=lambda task: task.title[1] is Tone.BUSY)
        return [replace(task, keys=()) for task in tasks] if self._runner.read_only else tasks

    def _step(self, action: RunningAction) -> str:
        progress = self._runner.steps.get(action)
        return progress.text if progress is not None else "checking"

    def _rolling_reboot(
        self, cluster: Cluster, state: RebootState, queue: QueueState | None
    ) -> Iterator[Task]:
        node, *later = state.left
        action, total = self._reboot.action, len(state.done) + len(state.left)
        turn = f"{node} is back" if state.is_back else f"now {node}"
        elsewhere = action is None and self._reboot.runs_elsewhere(cluster)
        if action is None and not elsewhere:
            turn = f"stopped {'before' if state.is_between_turns else 'at'} {node}"
        facts: list[Span] = [(f"{len(state.done)} of {total} done", Tone.TEXT), (turn, Tone.STRONG)]
        facts += [(f"✔ {some_of(state.done)}", Tone.OK)] if state.done else []
        facts += [(f"then {some_of(later)}", Tone.MUTED)] if later else []
        off = f"{some_of(state.off)} {'are' if state.off[1:] else 'is'}"
        if elsewhere:
            yield Task(
                ("◔ Rolling reboot", Tone.BUSY), (*facts, ("in another vmferry", Tone.MUTED))
            )
            return
        if action is None:
            yield Task(("‖ Rolling reboot", Tone.WARN), tuple(facts), (("Z", "Continue"),))
            if state.off:
                yield Task(("", Tone.TEXT), ((f"✖ {off} still OFF until it continues", Tone.BAD),))
            return
        keys = [("z", f"Stop after {node}")] if later else []
        steps: list[Span] = [(f"{off} off", Tone.WARN)] if state.off else []
        if self._reboot.is_stopping and later:
            steps.insert(0, (f"stops after {node}", Tone.WARN))
        if self._reboot.is_stopping or not later:
            keys = [("z", "Stop now")] if queue is not None else []
        step = _direction(queue) if queue is not None else self._step(action)
        for name, since in self._gone_since.items():
            waited, limit = map(duration_text, (cluster.taken_at - since, BOOTS_WITHIN_S))
            step = f"{name}: rebooting for {waited}; giving up at {limit}"
        yield Task(("◔ Rolling reboot", Tone.BUSY), tuple(facts), tuple(keys))
        yield Task(("", Tone.TEXT), (*steps, (step, Tone.TEXT)))


def _foreign_reboot(cluster: Cluster, due: list[str]) -> Task:
    """Only the marks on its nodes are known."""
    mark = next(node.rolling_reboot for node in cluster.nodes if node.rolling_reboot)
    facts = ((f"not done: {some_of(due)}", Tone.TEXT), (f"begun by {mark}", Tone.MUTED))
    return Task(("◔ Rolling reboot", Tone.WARN), facts)


def _direction(queue: QueueState) -> str:
    sources = sorted({item.source or "?" for item in queue.items})
    targets = sorted({item.move.node for item in queue.items})
    return f"moving VMs from {some_of(sources)} to {some_of(targets)}"


def _queue(queue: QueueState, migrating: list[str], *, can_stop: bool) -> Task:
    facts = [(f"{len(queue.having(ItemState.DONE))} of {len(queue.items)} done", Tone.TEXT)]
    running, waiting = queue.having(ItemState.RUNNING), queue.having(ItemState.QUEUED)
    if queue.stopped is not None or queue.paused:
        facts.append((queue.stopped or "paused", Tone.WARN))
    elif migrating and not running:
        facts.append((f"waits for {some_of(migrating)}", Tone.TEXT))
    elif queue.eta_s:
        facts.append((f"about {duration_text(queue.eta_s)} left", Tone.TEXT))
    if running and not migrating:
        facts.append((f"{running[0].vm}: {running[0].text or 'checking'}", Tone.MUTED))
    elif waiting:
        facts.append((f"next: {waiting[0].vm}", Tone.MUTED))
    keys = (("t", "Edit"), ("Z", "Resume" if queue.paused else "Pause"), ("z", "Stop"))
    return Task(("◷ Queue", Tone.BUSY), tuple(facts), keys if can_stop else keys[:-1])


def _migration(cluster: Cluster, vm: VM, migration: Migration, forecast: Forecast | None) -> Task:
    tone = Tone.BUSY
    keys = [("a", "Abort")] if unprotected(cluster, vm) is None else []
    facts: list[Span] = [(percent_text(migration.percent), Tone.STRONG)]
    if migration.phase is not Phase.COPYING or migration.preparation:
        facts = [(migration.activity, Tone.TEXT)]
    elif forecast is not None and forecast.bad:
        _, word, tone = FORECAST_MARKS[forecast.kind]
        if (left_s := reboots_in_s(vm, migration)) is not None:
            word, tone = f"{word}, REBOOT in {duration_text(left_s)}", Tone.BAD
        facts.append((word, tone))
        if migration.pass_bytes:
            facts[0] = (f"pass {migration.iteration}", Tone.STRONG)
        keys.insert(0, ("D", "Force"))
    else:
        facts.append((rate_text(migration.rate_bytes_per_s), Tone.MUTED))
        rest_s, is_of_pass = time_left_s(migration, forecast)
        if rest_s is not None:
            which = f"pass {migration.iteration or 1}: " if is_of_pass else ""
            facts.append((f"{which}{duration_text(rest_s)} left", Tone.TEXT))
    if migration.throttle_percent:
        facts.append((f"throttled {migration.throttle_percent} %", Tone.WARN))
    if vm.maintenance:
        facts.append((GUARDED.word, GUARDED.tone))
    title = (f"➜ {vm.id} → {migration.target or '?'}", tone)
    return Task(title, tuple(facts), tuple(keys), migration.percent or 0.0, vm.id)


def memory_chart(samples: Samples, width: int) -> Task:
    """A line below the selected migration."""
    chart = (sparkline(samples.columns(width), width), Tone.BUSY)
    return Task(
        ("  memory left", Tone.MUTED),
        (chart, (f"in the last {duration_text(samples.span_s)}", Tone.MUTED)),
        (("i", "Details"),),
    )
