"""What an operator might do next: a command of vmferry, or something by hand."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from random import Random

from lab import site
from search.advice import Advice
from search.calls import CONSENT, Command
from search.colleague import HAND, LOSE, is_unwise, list_episodes
from search.forecasts import list_copies, list_endangered
from search.oracle import Observation
from search.spelling import draw_spelling

ADVISED = "advised"
"""Before a command: the operator runs it because vmferry has just suggested it."""
COLLEAGUE = "colleague"
"""Before a command: a second operator runs it, who has a journal of their own."""
CTRL_C, FAILING, KILLED, ABANDONED, RACED, SEVERED = MISHAPS = (
    "ctrl-c",
    "failing",
    "killed",
    "abandoned",
    "raced",
    "severed",
)
"""`MISHAP VM COMMAND`: in the middle of the copy of that VM, the operator presses Ctrl-C; or the
copy fails; or vmferry is killed, and the operator goes on; or a colleague does, without the
journal. `raced VM COMMAND & OTHER`: a colleague begins another command then. `ctrl-c - COMMAND`
presses Ctrl-C as soon as the command has changed the CIB. `severed VM COMMAND`: the link of the
copy's target goes dead. That node boots again when the command has ended."""
FAILING_BACK = f"{FAILING}-back"
"""`failing-back VM rolling-reboot NODE`: the copy fails with which the VM returns."""
SAMPLED = "sampled"
"""`sampled VM COMMAND`: `check` and `audit` run during the copy of that VM."""
PAUSED = "paused"
"""`paused evacuate NODE`: on the board, with a pause during the first copy."""
AT_ONCE = "-"
_MAY_MIGRATE = (
    *("move", "evacuate", "unstandby", "failback", "balance", "rolling-reboot", "undo"),
    *("ban", "prefer", "clear", "cleanup", "start", "manage", "maintenance"),
)
_PREVIEW_CHANCE = 0.5
_FAILURE_CHANCE = 0.5
"""For a previewed plan. If it warns of what a failed copy would stop, that copy always fails."""
_CONSENT_CHANCE = 0.35
_COLLEAGUE_CHANCE = 0.3
_ADVICE_CHANCE = 0.5
_DOCTORS_ADVICE_CHANCE = 0.05
_WITHOUT_CONSENT = ("fix", "adopt", "release", "shutdown-cluster", "start-cluster", ADVISED)
_DOMAINS = {vm.name: vm.domain_name for vm in site.VMS}

Episode = tuple[float, str]
"""How likely some steps are that belong together, and their text."""


def draw_steps(
    random: Random,
    nodes: Sequence[str],
    others: Sequence[str],
    look: Callable[[], Observation],
    listen: Callable[[], Sequence[Advice]],
    preview: Callable[[str], dict | None],
    *,
    mishaps: bool = False,
) -> Iterator[str]:
    """Endless steps. Each makes sense in the state that the one before has left.

    `preview` returns the plan of a command, if it has one.
    """
    followed, tried, last = set(), set(), None
    while True:
        if command := _draw_advice(random, listen(), followed):
            followed.add(command)
            yield f"{ADVISED} {command.text}"
            continue
        state = look()
        episodes = [
            *_list_ways_back(state),
            *_list_changes(random, nodes, others, state),
            *_list_moves(random, nodes, state),
            *_list_mishaps(random, nodes, state, MISHAPS if mishaps else (CTRL_C, SEVERED)),
            *list_episodes(random, nodes, state),
        ]
        # What was refused is refused again as long as nothing changes.
        if (state.configuration, state.processes) != last:
            last, tried = (state.configuration, state.processes), set()
        weights, texts = zip(*(each for each in episodes if each[1] not in tried), strict=True)
        tried.add(episode := random.choices(texts, weights)[0])
        for step in episode.split(", "):
            if step.startswith(HAND):
                if not is_unwise(step, look()):
                    yield step
            elif step.startswith(PAUSED):
                if _has_queue(preview(step.partition(" ")[2])):
                    yield step
            elif not _is_pointless(step, look()):
                consents = not step.startswith(_WITHOUT_CONSENT)
                if consents and random.random() < _CONSENT_CHANCE:
                    step = f"{step} {CONSENT}"
                if step.partition(" ")[0] in _MAY_MIGRATE and random.random() < _PREVIEW_CHANCE:
                    step = _draw_failure(random, step, preview(step))
                is_anybodys = not step.startswith((*MISHAPS, SAMPLED, "undo"))
                if mishaps and is_anybodys and random.random() < _COLLEAGUE_CHANCE:
                    step = f"{COLLEAGUE} {step}"
                yield draw_spelling(random, step, _DOMAINS)


def _has_queue(plan: dict | None) -> bool:
    """Return whether the plan of an evacuation has several moves, which the board can pause."""
    if not plan or plan["refusal"] or plan["way"] != "VM by VM" or plan["needs_allow_unchecked"]:
        return False
    return len(set(list_copies(plan)) & _DOMAINS.keys()) > 1


def _draw_failure(random: Random, step: str, plan: dict | None) -> str:
    """Return the step, with the failure or a sample of one of the copies in its plan."""
    if not plan or plan["refusal"]:
        return step
    copies = [vm for vm in list_copies(plan) if vm in _DOMAINS]
    if dangerous := [vm for vm in copies if list_endangered(plan, vm)]:
        return f"{FAILING} {random.choice(dangerous)} {step}"
    if not copies:
        return step
    if random.random() >= _FAILURE_CHANCE:
        return f"{SAMPLED} {random.choice(copies)} {step}"
    mishap = random.choice((FAILING, FAILING_BACK)) if step.startswith("rolling") else FAILING
    return f"{mishap} {random.choice(copies)} {step}"


def _draw_advice(
    random: Random, advice: Sequence[Advice], followed: Collection[Command]
) -> Command | None:
    """The doctor always has some advice, so it is followed less often than a command's."""
    fresh = [each for each in advice if each.command not in followed]
    urgent = [each for each in fresh if each.source.verb != "doctor"]
    if urgent and random.random() < _ADVICE_CHANCE:
        return random.choice(urgent).command
    if fresh and random.random() < _DOCTORS_ADVICE_CHANCE:
        return random.choice(fresh).command
    return None


def _list_ways_back(state: Observation) -> Iterator[Episode]:
    """List what leads back to a cluster that is all in service."""
    configuration = state.configuration
    if configuration.is_shut_down:
        yield 1000, "start-cluster"
    for node in configuration.owners("standby"):
        yield 5, f"unstandby {node}"
        yield 8, f"unstandby {node}, failback {node}"
    for name in configuration.owners("target-role", "Stopped"):
        yield 25, f"start {name}"
    for name in configuration.owners("maintenance") + configuration.owners("maintenance-mode"):
        yield 12, f"maintenance {name} --end"
    for vm in sorted(state.failed & configuration.vms):
        yield 8, f"cleanup {vm}"
    for name in configuration.owners("is-managed", "false"):
        yield 10, f"manage {name}"
    if configuration.owners("standby"):
        return  # `adopt` would withhold `--unsafe`, which the lab's imitation of NFS needs.
    for vm in sorted(state.processes.keys() - configuration.vms):
        yield 60, f"adopt {_DOMAINS[vm]} --name {vm} --definition /srv/lab/vm/{vm}.xml"


def _list_changes(
    random: Random, nodes: Sequence[str], others: Sequence[str], state: Observation
) -> Iterator[Episode]:
    """List the commands whose purpose is not to move a guest."""
    configuration = state.configuration
    yield 1, f"{random.choice(('stop', 'restart', 'refresh'))} {random.choice(others)}"
    yield 1, f"shutdown-cluster{random.choice(('', ' --until guests'))}, start-cluster"
    yield 1, "balance"
    pause = random.choice(("", "", " --pause before", " --pause after"))
    yield 2, f"rolling-reboot {random.choice(nodes)}{pause}"
    if not (running := _list_running(state)):
        return
    vm, other = random.choices(running, k=2)
    source = state.processes[vm][0]
    vms = random.choice((vm, vm, ",".join(dict.fromkeys((vm, other)))))
    yield 1, f"refresh {vm}"
    yield 1.5, f"{HAND} fail {vm} {source}, cleanup {vm}"
    yield 0.5, f"{HAND} fail {vm} {source}"
    yield 2.5, f"{random.choice(('stop', 'restart', 'restart', 'unmanage'))} {vms}"
    yield 0.7, f"{random.choice(('stop', 'unmanage', 'maintenance'))} {vm}, undo"
    yield 0.7, f"{CTRL_C} {AT_ONCE} {random.choice(('restart', 'refresh', 'stop'))} {vm}"
    yield 1, f"maintenance {random.choice((vm, source))}"
    yield 0.7, f"release {vm}"
    for cold in sorted(set(running) - set(configuration.owners("allow-migrate"))):
        yield 1, f"fix {cold}{random.choice(('', '', ', undo'))}"
    if constraints := configuration.find_cli_constraints(vm):
        lifted = random.choice(constraints)
        yield 1, f"clear {vm}"
        yield 1.5, f"{'ban' if lifted.is_ban else 'prefer'} {vm} {lifted.node} --lift"


def _list_moves(random: Random, nodes: Sequence[str], state: Observation) -> Iterator[Episode]:
    if not (moves := _find_moves(nodes, state)):
        return
    vm, source, target = random.choice(moves)
    neighbours = [name for name in _list_running(state) if state.processes[name] == (source,)]
    several = ",".join(random.sample(neighbours, random.randint(1, len(neighbours))))
    lifetime = random.choice(("", " --for 2h"))
    undo = random.choice(("", "", ", undo"))
    yield 5, f"move {vm} {target}{random.choice(('', '', '', ' --keep'))}{undo}"
    yield 4, f"move {several} {target}{undo}"
    yield 2.5, f"{random.choice((f'ban {vm} {source}', f'prefer {vm} {target}'))}{lifetime}{undo}"
    yield 6, f"evacuate {source}{random.choice(('', '', '', ' --standby'))}"
    yield 1.5 * (len(neighbours) - 1), f"{PAUSED} evacuate {source}"
    yield 1.5, f"{HAND} slow-move {vm} {target}, abort {vm}"
    scope = random.choice(("cluster", vm))
    end = f"maintenance {scope} --end"
    there, back = (f"{HAND} virsh-migrate {vm} {node}" for node in (target, source))
    yield 0.4, f"maintenance {scope}, {there}, {end}, {back}, {end}"


def _list_mishaps(
    random: Random, nodes: Sequence[str], state: Observation, mishaps: Sequence[str]
) -> Iterator[Episode]:
    live = state.configuration.owners("allow-migrate")
    if not (moves := [move for move in _find_moves(nodes, state) if move[0] in live]):
        return
    (vm, source, target), (other, _, elsewhere) = random.choices(moves, k=2)
    yield 1, f"{CTRL_C} {vm} rolling-reboot {source}"
    second = random.choice((f"move {other} {elsewhere}", f"abort {vm}", f"clear {vm}"))
    for weight, command in ((1, f"move {vm} {target}"), (0.6, f"evacuate {source}")):
        for mishap in mishaps:
            if mishap == SEVERED and is_unwise(f"{HAND} {LOSE} {target}", state):
                continue
            step = f"{mishap} {vm} {command}{f' & {second}' if mishap == RACED else ''}"
            yield weight * (3 if mishap in (CTRL_C, SEVERED) else 1), step


def _list_running(state: Observation) -> list[str]:
    return sorted(state.configuration.vms.intersection(state.processes))


def _find_moves(nodes: Sequence[str], state: Observation) -> list[tuple[str, str, str]]:
    """Return each running VM with its node and each other node that is not in standby."""
    targets = [node for node in nodes if node not in state.configuration.owners("standby")]
    return [
        (vm, state.processes[vm][0], target)
        for vm in _list_running(state)
        for target in targets
        if target not in state.processes[vm]
    ]


def _is_pointless(step: str, state: Observation) -> bool:
    """Whether the step before it did not bring about what this one is for."""
    match step.split():
        case ["abort", vm]:
            return len(state.processes.get(vm, ())) < 2
        case ["cleanup", vm]:
            return vm not in state.failed
        case ["maintenance", name, "--end"]:
            return not state.configuration.is_in_maintenance(name)
        case ["failback", node]:
            return node in state.configuration.owners("standby")
        case ["start-cluster"]:
            return not state.configuration.is_shut_down
    return False
