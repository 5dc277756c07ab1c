"""What is running, with its step and what it waits for."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from backends.analysis.health.problems import Assessment
from backends.analysis.moves.forecast import Forecast, describe_reboot
from backends.analysis.moves.queue import ItemState, QueueState
from backends.analysis.preconditions import unprotected
from backends.model.checklist import Item, Status, count_done
from backends.model.cluster import VM, Cluster, Migration, Phase
from backends.model.replace import replace
from backends.model.text import duration_text, some_of
from backends.operations.checklist.tracking import Checklist
from backends.operations.workflows.reboot.boot_id import BOOTS_WITHIN_S
from backends.operations.workflows.reboot.journal import name_with_verb
from tui.session.checklist import list_nodes, list_output, list_vms, with_queue
from tui.session.power import PowerService
from tui.session.reboot import RebootService, RebootState
from tui.session.runner import ActionRunner, RunningAction
from widgets.bars.graph import KEPT_VALUES
from widgets.bars.migration import MigrationView, Sample
from widgets.bars.tasks import Task
from widgets.base.lines import Span
from widgets.base.marks import FORECAST_MARKS, GUARDED, Tone

_SAMPLE_S = 0.8
_FEWEST_LINES = 2
"""Of a checklist: what is running, and the count of the others."""


class TaskList:
    """Migrations and rolling reboots are read from the cluster, so those of others are listed,
    too."""

    def __init__(self, runner: ActionRunner, reboot: RebootService, power: PowerService) -> None:
        self._power = power
        self._runner = runner
        self._reboot = reboot
        self._gone_since: dict[str, float] = {}
        self._samples: dict[str, tuple[Sample, ...]] = {}

    def current(
        self, cluster: Cluster, assessment: Assessment, queue: QueueState | None, lines: int
    ) -> list[Task]:
        """List the larger tasks, their checklist, and the other migrations, those in trouble first.
        The checklist is shortened so that all fits on so many lines."""
        if queue and queue.finished and not any(each.is_move for each in self._runner.under_way):
            queue = None  # Until then, its line stands for the last check of the guests, too.
        self._gone_since = {
            node: self._gone_since.get(node, cluster.taken_at) for node in assessment.rebooting
        }
        checklists = {
            action: checklist
            for action in self._runner.under_way
            if (checklist := self._runner.update_checklist(action))
            and (action.whole_node or len(checklist.vms) > 1)
        }
        vms = with_queue([vm for each in checklists.values() for vm in each.vms], queue)
        self._samples = {
            each.vm: _add_sample(self._samples.get(each.vm, ()), each, cluster.taken_at)
            for each in cluster.migrations
        }
        migrations = {
            vm.id: _describe_migration(
                cluster, vm, migration, assessment.forecasts.get(vm.id), self._samples[vm.id]
            )
            for migration in cluster.migrations
            if (vm := cluster.vm(migration.vm)) is not None
        }
        listed = {vm.name for vm in vms}
        others = [task for vm, task in migrations.items() if vm not in listed]
        others.sort(key=lambda task: not task.is_in_trouble)

        state = self._reboot.state(cluster)
        reboot = self._reboot.action if state is not None else None
        power = assessment.health.power
        tasks = self._list_actions(
            cluster, queue, vms, checklists, reboot, self._power.action if power else None
        )
        heading = list(self._describe_reboot(cluster, state, queue))
        if power is not None:
            left = lines - len(heading) - len(tasks) - len(migrations)
            heading = [*self._power.list_tasks(cluster, power, left), *heading]
        room = max(_FEWEST_LINES, lines - len(heading) - len(tasks) - len(others))
        if state is not None and reboot in checklists:
            checklist = checklists[reboot]
            # The VMs or the output get half of the lines, and what the nodes leave.
            most = max(_FEWEST_LINES, room // 2, room - len(state.done) - len(state.left))
            below = list_output(checklist.output, most) or list_vms(vms, migrations, most)
            nodes = _list_turns(state, checklist)
            steps = self._describe_turn(cluster, state, checklist, queue)
            heading += list_nodes(nodes, steps, below, max(room, len(below) + _FEWEST_LINES))
        else:
            tasks += list_vms(vms, migrations, room)
        tasks = [*heading, *tasks, *others]
        return [replace(task, keys=()) for task in tasks] if self._runner.read_only else tasks

    def _list_actions(
        self,
        cluster: Cluster,
        queue: QueueState | None,
        vms: Sequence[Item],
        checklists: Mapping[RunningAction, Checklist],
        reboot: RunningAction | None,
        power: RunningAction | None,
    ) -> list[Task]:
        """Return a line for the queue, and for each action that no other line stands for."""
        is_one_drop = sum(action.is_move for action in self._runner.under_way) < 2
        if is_one_drop and queue and len(queue.items) == 1 and not queue.having(ItemState.QUEUED):
            queue = None  # The line of its migration says it all.
        moving = {migration.vm for migration in cluster.migrations}
        listed = moving.union(item.vm for item in queue.items) if queue else moving
        queue_line = _queue(queue, vms, sorted(moving)) if queue and reboot is None else None
        tasks = []
        for action in self._runner.under_way:
            has_line = action.whole_node or action.is_rescue or listed.isdisjoint(action.vms)
            has_line = has_line and not (action.is_move and queue_line)
            if action in (reboot, power) or not has_line or self._runner.is_superseded(action):
                continue
            title = (f"◔ {action.what[:1].upper()}{action.what[1:]}", Tone.BUSY)
            checklist = checklists.get(action)
            task = Task(title, self._describe_step(action, checklist))
            if action.node and queue_line:
                # The checklist also counts the VMs that leave with the standby.
                task = Task(title, (*task.facts[:1], *queue_line.facts[1:]), queue_line.keys)
                queue_line = None
            tasks.append(task)
        return [*tasks, queue_line] if queue_line else tasks

    def _describe_step(
        self, action: RunningAction, checklist: Checklist | None
    ) -> tuple[Span, ...]:
        if checklist is not None and checklist.items:
            return (count_done(checklist.items), Tone.TEXT), (checklist.step, Tone.MUTED)
        progress = self._runner.steps.get(action)
        if progress is None:
            return (("checking", Tone.TEXT),)
        if progress.text == action.what or (progress.is_plumbing and not action.is_rescue):
            return ()  # The title says enough.
        return ((progress.line, Tone.TEXT),)

    def _describe_reboot(
        self, cluster: Cluster, state: RebootState | None, queue: QueueState | None
    ) -> Iterator[Task]:
        """Yield the heading of a rolling reboot, whoever runs it."""
        if state is None:
            due = [node.name for node in cluster.nodes if node.rolling_reboot]
            if due and self._reboot.action is None:
                yield _foreign_reboot(cluster, due)
            return
        node, *later = state.left
        title = ("◔ Rolling reboot", Tone.BUSY)
        count = (f"{len(state.done)} of {len(state.done) + len(state.left)} done", Tone.TEXT)
        if self._reboot.action is not None:
            yield Task(title, (count,), self._list_reboot_keys(state, queue))
            return
        others: list[Span] = [(f"✔ {some_of(state.done)}", Tone.OK)] if state.done else []
        others += [(f"then {some_of(later)}", Tone.MUTED)] if later else []
        if self._reboot.runs_elsewhere(cluster):
            turn = (f"{node} is back" if state.is_back else f"working on {node}", Tone.STRONG)
            yield Task(title, (count, turn, *others, ("in another vmferry", Tone.MUTED)))
            return
        turn = (f"stopped {'before' if state.is_between_turns else 'at'} {node}", Tone.STRONG)
        yield Task(("‖ Rolling reboot", Tone.WARN), (count, turn, *others), (("Z", "Continue"),))
        if state.off:
            off = f"✖ {name_with_verb(state.off)} still OFF until you continue"
            yield Task(("", Tone.TEXT), ((off, Tone.BAD),))
        yield from list_output(list(self._reboot.output), len(self._reboot.output))

    def _list_reboot_keys(
        self, state: RebootState, queue: QueueState | None
    ) -> tuple[tuple[str, str], ...]:
        node, *later = state.left
        keys = _list_queue_keys(queue) if queue is not None else ()
        if later and not self._reboot.is_stopping:
            return (*keys, ("z", f"Stop after {node}"))
        return (*keys, ("z", "Stop now")) if queue is not None else ()

    def _describe_turn(
        self, cluster: Cluster, state: RebootState, checklist: Checklist, queue: QueueState | None
    ) -> list[Span]:
        node, *later = state.left
        facts: list[Span] = []
        if self._reboot.is_stopping and later:
            facts.append((f"will stop after {node}", Tone.WARN))
        if state.off:
            facts.append((f"{name_with_verb(state.off)} off", Tone.WARN))
        if queue is not None and (queue.stopped or queue.paused):
            facts.append((queue.stopped or "paused", Tone.WARN))
        if (since := self._gone_since.get(node)) is not None:
            waited, limit = map(duration_text, (cluster.taken_at - since, BOOTS_WITHIN_S))
            return [*facts, (f"rebooting for {waited}; timeout after {limit}", Tone.TEXT)]
        doing = next((each.text for each in checklist.nodes if each.name == node), "")
        return [*facts, (checklist.step or doing, Tone.TEXT)]


def _list_turns(state: RebootState, checklist: Checklist) -> list[Item]:
    """Return a line for each node. Only the journal knows those that an earlier run has done."""
    texts = {node.name: node.text for node in checklist.nodes if node.status is Status.DONE}
    done = [Item(name, Status.DONE, texts.get(name, "done")) for name in state.done]
    node, *later = state.left
    return [*done, Item(node, Status.ACTIVE), *map(Item, later)]


def _foreign_reboot(cluster: Cluster, due: list[str]) -> Task:
    """Only the marks on its nodes are known."""
    mark = next(node.rolling_reboot for node in cluster.nodes if node.rolling_reboot)
    facts = ((f"remaining: {some_of(due)}", Tone.TEXT), (f"started by {mark}", Tone.MUTED))
    return Task(("◔ Rolling reboot", Tone.WARN), facts)


def _list_queue_keys(queue: QueueState) -> tuple[tuple[str, str], ...]:
    return ("t", "Edit"), ("Z", "Resume" if queue.paused else "Pause")


def _queue(queue: QueueState, vms: Sequence[Item], migrating: list[str]) -> Task:
    """Return the line above `vms`. Those that move along with a queued VM are counted, too."""
    queued = {item.vm for item in queue.items}
    along = [vm for vm in vms if vm.name not in queued]
    done = len(queue.having(ItemState.DONE)) + sum(vm.status is Status.DONE for vm in along)
    facts = [(f"{done} of {len(queue.items) + len(along)} done", Tone.TEXT)]
    running, waiting = queue.having(ItemState.RUNNING), queue.having(ItemState.QUEUED)
    if queue.stopped is not None or queue.paused:
        facts.append((queue.stopped or "paused", Tone.WARN))
    elif migrating and not running:
        facts.append((f"waiting for {some_of(migrating)}", Tone.TEXT))
    elif queue.eta_s:
        facts.append((f"about {duration_text(queue.eta_s)} left", Tone.TEXT))
    if running and running[0].text and not migrating:
        facts.append((f"{running[0].vm}: {running[0].text}", Tone.MUTED))
    elif waiting and len(queue.items) == 1:  # Several have a checklist.
        facts.append((f"next: {waiting[0].vm}", Tone.MUTED))
    keys = () if queue.finished else (*_list_queue_keys(queue), ("z", "Stop"))
    return Task(("◷ Queue", Tone.BUSY), tuple(facts), keys)


def _add_sample(samples: tuple[Sample, ...], migration: Migration, at: float) -> tuple[Sample, ...]:
    """Return the recent figures of a copy with the current ones, about one sample a second."""
    if migration.phase is not Phase.COPYING or migration.percent is None:
        return samples
    if samples and at - samples[-1].at < _SAMPLE_S:
        return samples
    rates = migration.rate_bytes_per_s, migration.dirty_rate_bytes_per_s
    return (*samples[1 - KEPT_VALUES :], Sample(at, migration.unsent_bytes, *rates))


def _describe_migration(
    cluster: Cluster,
    vm: VM,
    migration: Migration,
    forecast: Forecast | None,
    samples: tuple[Sample, ...],
) -> Task:
    tone = Tone.MOVING
    keys = [("a", "Abort")] if unprotected(cluster, vm) is None else []
    warnings: list[Span] = []
    if forecast is not None and forecast.bad:
        _, word, tone = FORECAST_MARKS[forecast.kind]
        if reboot := describe_reboot(vm, migration):
            word, tone = f"{word}, {reboot}", Tone.BAD
        warnings.append((word, tone))
        keys.insert(0, ("D", "Force"))
    if migration.throttle_percent:
        warnings.append((f"throttled {migration.throttle_percent} %", Tone.WARN))
    if vm.maintenance:
        warnings.append((GUARDED.word, GUARDED.tone))
    view = MigrationView(migration, forecast, samples, tuple(warnings))
    return Task(("➜ ", tone), (), tuple(keys), view, vm.id, migration.target or "?")
