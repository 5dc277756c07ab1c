"""The simulated cluster: its state, and how time changes it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

from backends.backend import CommandResult
from backends.clusters.simulated import (
    commands,
    cpu_load,
    node_faults,
    operations,
    remote_nodes,
    resources,
    scheduler,
)
from backends.clusters.simulated.generator import generate
from backends.clusters.simulated.move_bans import list_new_bans
from backends.clusters.simulated.scheduler import Placement
from backends.clusters.simulated.snapshot import SnapshotBuilder
from backends.clusters.simulated.state import Guest, Stage, State
from backends.clusters.simulated.transition_log import TransitionLog
from backends.clusters.simulated.transitions import copy_for_commands, has_recovery
from backends.model.cluster import Cluster, ConstraintKind, StaleSource
from backends.model.plan import Action, ActionKind, FailedOperation, Prediction

TICK_S = 0.25
"""Time always passes in steps of this length, so that the result never depends on the caller."""

Script = Iterator[float]
"""What happens by itself. Each item is how many seconds to wait before it goes on."""


class World:
    """One cluster in memory. The same seed and the same commands give the same states."""

    def __init__(self, state: State, script: Script | None = None, *, decided: bool = True) -> None:
        self.state = state
        self._script = script
        self._script_at = state.now
        self._tick = 0
        self._unsimulated_s = 0.0
        self._painter = SnapshotBuilder()
        self.decisions = TransitionLog()
        self.consoles: list[Callable[[], None]] = []
        """Open consoles: each is called whenever time has passed."""
        self.last_ticks: dict[str, int] = {}
        """The last line that a console has shown of each VM."""
        if decided:
            self._settle()

    @classmethod
    def of(cls, nodes: int = 4, vms: int = 16, seed: int = 1, now: float = 0.0) -> World:
        """A world in which nothing is under way and nothing happens by itself."""
        return cls(generate(nodes, vms, seed, now))

    def play(self, script: Script) -> None:
        """Run a script on this world from now on."""
        self._script, self._script_at = script, self.state.now

    @property
    def busy(self) -> bool:
        """Whether anything is under way."""
        return bool(self.state.busy)

    def guest(self, vm: str) -> Guest:
        return self.state.guests[vm]

    def advance(self, seconds: float) -> None:
        """Let time pass, in steps of `TICK_S`."""
        self._unsimulated_s += seconds
        while self._unsimulated_s >= TICK_S - 1e-9:
            self._unsimulated_s -= TICK_S
            self._step()

    def _step(self) -> None:
        state = self.state
        state.now += TICK_S
        self._tick += 1
        self._run_script()
        self._expire()
        if state.unsettled:
            self._settle()
        operations.step(state, TICK_S)
        for guest, node in resources.list_without_storage(state):
            operations.end_domain(state, guest, node)  # as the agent of a Filesystem does
        node_faults.step(state)
        remote_nodes.follow_connections(state)
        cpu_load.step(state, self._tick)
        self.decisions.note(state)
        for console in self.consoles:
            console()

    def _settle(self) -> None:
        self.decisions.note(self.state)
        operations.settle(self.state)

    def live_through(self, script: Script) -> None:
        """Run a whole script now. Its pauses are skipped while nothing is under way."""
        for pause in script:
            end = self.state.now + pause
            while self.state.now < end and self._is_changing:
                self._step()
            self.state.now = max(self.state.now, end)

    @property
    def _is_changing(self) -> bool:
        state = self.state
        nodes = any(host.next_at is not None for host in state.hosts.values())
        jobs = (guest.orphaned_copy for guest in state.guests.values())
        return self.busy or state.unsettled or nodes or any(jobs)

    def _run_script(self) -> None:
        while self._script is not None and self.state.now >= self._script_at:
            pause = next(self._script, None)
            if pause is None:
                self._script = None
            else:
                self._script_at = self.state.now + pause

    def _expire(self) -> None:
        state = self.state
        commands.end_expired(state)
        for constraint in state.constraints:
            end = constraint.expires_at
            if end is not None and state.now - TICK_S < end <= state.now:
                state.unsettled = True

    def cluster(self) -> Cluster:
        """The cluster state as vmferry shows it now."""
        return self._painter.paint(self.state)

    def execute(
        self, argv: Sequence[str], node: str | None = None, user: str = "root", stdin: str = ""
    ) -> CommandResult:
        """Run a command as somebody with a shell on that node would."""
        return commands.execute(self.state, argv, node, user, stdin)

    def predict(self, vms: Sequence[str], node: str, kept: Collection[str] = ()) -> Prediction:
        """What moving these VMs to the node would do, and what removing their constraints
        afterwards would do. Constraints in `kept` are not removed."""
        now = scheduler.present(self.state)
        groups = {self.state.guests[vm].group for vm in vms}
        constraints = [
            c for c in now.constraints if c.vm not in groups or c.kind is ConstraintKind.BAN
        ]
        for vm in vms:
            constraints = [c for c in constraints if not (c.is_move_ban and c.vm == vm)]
            constraints = commands.moved(constraints, commands.prefer(vm, node))
            constraints += list_new_bans(self.state, constraints, vm, node)
        idle = scheduler.decide(self.state, now)
        actions = scheduler.decide(self.state, Placement(now.places, constraints))
        moved = tuple(action for action in actions if action not in idle)
        places = {**now.places, **{a.resource: a.target for a in actions}}
        left = [c for c in constraints if c.vm not in vms or c.id in kept]
        back = scheduler.decide(self.state, Placement(_of_vms(places, now.places), left))
        cleared = tuple(
            action
            for action in back
            if action not in idle and action.kind is not ActionKind.RECOVER
        )
        return Prediction(moved, cleared, self.state.version)

    def simulate(self, argvs: Iterable[Sequence[str]]) -> tuple[Action, ...]:
        """The actions after these commands, including migrations under way that continue."""
        state, argvs = self.state, list(argvs)
        if argvs or has_recovery(state):
            state = copy_for_commands(state)
        for argv in argvs:
            commands.execute(state, argv)
            operations.end_probes(state)
        now = scheduler.present(state)
        due = resources.list_due_stops(state)
        others = dict.fromkeys((*resources.starts_and_stops(self.state, state), *due))
        return (*scheduler.under_way(state, now), *scheduler.decide(state, now), *others)

    def simulate_failure(
        self, argvs: Iterable[Sequence[str]], failed: FailedOperation
    ) -> tuple[Action, ...]:
        """The actions after these commands, once this operation of a migration has failed and the
        other migrations have ended."""
        state = self.state.kept()
        for argv in argvs:
            commands.execute(state, argv)
            operations.end_probes(state)
        for action in scheduler.decide(state, scheduler.present(state)):
            guest = state.guests.get(action.resource)
            if guest is None or action.kind is not ActionKind.MIGRATE or action.target is None:
                continue
            if guest.id == failed.vm:
                operations.leave_failed(state, guest, failed.task, action)
            elif guest.activity is None:  # a migration that is running just goes on
                guest.host = action.target
        fenced = (
            [Action(ActionKind.FENCE, failed.node, failed.node)] if failed.task == "stop" else []
        )
        return (*fenced, *scheduler.decide(state, scheduler.present(state)))

    def scores(self, vm: str) -> Mapping[str, int]:
        """The scheduler's scores for a VM, by node."""
        return scheduler.scores(self.state).get(vm, {})

    def end_copy_well(self, vm: str) -> None:
        """Turn the failed migrate_to into a successful one, so that migrate_from is next."""
        operations.complete_failed_migrate_to(self.state, self.guest(vm))

    def fail_next_migration(self, vm: str, task: str = "migrate_to") -> None:
        """Let an operation of this VM's next live migration fail. `migrate_to` fails halfway."""
        self.guest(vm).fails_next = task

    def time_out_migration(self, vm: str) -> None:
        """Let the VM's running migrate_to reach its timeout now. libvirt's job goes on."""
        activity = self.guest(vm).activity
        if activity is not None and activity.stage is Stage.MIGRATE_TO:
            activity.left_s = 0.0

    def stop_pacemaker(self, node: str) -> None:
        """Let the node leave the cluster cleanly. Guests in maintenance mode keep running there."""
        node_faults.stop_pacemaker(self.state, node)

    def start_pacemaker(self, node: str) -> None:
        """Let the node join again."""
        node_faults.start_pacemaker(self.state, node)

    def kill(self, node: str) -> None:
        """Cut the node's power."""
        node_faults.kill(self.state, node)

    def cut_link(self, node: str, *, is_lost: bool = True) -> None:
        """Let migrations to the node run into silence. `is_lost`: the cluster loses it too, and
        not only the migration network."""
        self.state.hosts[node].is_cut_off = True
        if is_lost:
            self.kill(node)

    def cut_power(self) -> None:
        """Cut the power of all nodes at once."""
        node_faults.cut_power(self.state)
        # Whoever connects next reads the saved CIB, which has no status.
        self._painter = SnapshotBuilder()
        self._painter.paint(self.state)

    def boot(self, node: str) -> None:
        """Switch a killed node on again."""
        node_faults.boot(self.state, node)

    def stop_libvirt(self, node: str) -> None:
        """Stop the node's libvirt; its guests keep running."""
        node_faults.stop_libvirt(self.state, node)

    def start_libvirt(self, node: str) -> None:
        """Start it again."""
        node_faults.start_libvirt(self.state, node)

    def stop_pacemaker_answers(self, reason: str) -> None:
        """Let Pacemaker stop answering on every node, for this reason."""
        self.state.pacemaker_stale = StaleSource("pacemaker", None, self.state.now, reason)

    def resume_pacemaker_answers(self) -> None:
        """Let Pacemaker answer again."""
        self.state.pacemaker_stale = None


def _of_vms(
    places: Mapping[str, str | None], known: Mapping[str, str | None]
) -> dict[str, str | None]:
    """Leave out the services of groups, which have no place of their own."""
    return {vm: places[vm] for vm in known}
