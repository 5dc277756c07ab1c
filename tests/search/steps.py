"""What an operator might do next: a command of vmferry, or something by hand."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from random import Random

from lab import VMS, Lab
from lab.pace import DOMAINS, ENDLESS_MIB_PER_S, UNLIMITED_MIB_PER_S
from search.oracle import Observation
from support.waiting import PATIENCE_S

HAND = "hand"
CONSENT = "--allow-reboot"
COLLEAGUE = "colleague"
"""Before a command: a second operator runs it, who has a journal of their own."""
FAILING, KILLED, ABANDONED, RACED = MISHAPS = ("failing", "killed", "abandoned", "raced")
"""`MISHAP VM COMMAND`: in the middle of the copy of that VM, the copy fails; or vmferry is killed,
and the operator goes on; or a colleague does, without the journal. `raced VM COMMAND & OTHER`: a
colleague begins another command then."""
_CONSENT_CHANCE = 0.8
_COLLEAGUE_CHANCE = 0.3
_LIVE = {vm.name for vm in VMS if vm.live and not vm.group}


def draw_steps(
    random: Random,
    nodes: Sequence[str],
    others: Sequence[str],
    look: Callable[[], Observation],
    *,
    mishaps: bool = False,
) -> Iterator[str]:
    """Endless steps. Each makes sense in the state that the one before has left."""
    while True:
        episodes = list(_list_episodes(random, nodes, others, look()))
        if mishaps:
            episodes += _list_mishaps(random, nodes, look())
        weights, texts = zip(*episodes, strict=True)
        for step in random.choices(texts, weights)[0].split(", "):
            if step.startswith(HAND):
                yield step
            elif not _is_pointless(step, look()):
                if mishaps and not step.startswith(MISHAPS) and random.random() < _COLLEAGUE_CHANCE:
                    step = f"{COLLEAGUE} {step}"
                yield f"{step} {CONSENT}" if random.random() < _CONSENT_CHANCE else step


def _list_episodes(
    random: Random, nodes: Sequence[str], others: Sequence[str], state: Observation
) -> Iterator[tuple[float, str]]:
    """Steps that belong together, and how likely they are. Most lead back to a healthy cluster."""
    standby = state.owners("standby", "on", "true")
    for node in standby:
        yield 12, f"unstandby {node}"
    for name in state.owners("target-role", "Stopped"):
        yield 25, f"start {name}"
    for name in state.owners("maintenance", "on", "true") + state.owners(
        "maintenance-mode", "true"
    ):
        yield 25, f"maintenance {name} --end"
    for name in state.owners("is-managed", "false"):
        yield 15, f"manage {name}"
    for name in sorted({own for own, _, value in state.settings if value.startswith("cli-")}):
        yield 6, f"clear {'mail1' if name == 'mail' else name}"
    other = random.choice(others)
    yield 3, f"{random.choice(('stop', 'stop', 'restart', 'refresh'))} {other}"
    if not state.processes:
        return
    vm = random.choice(sorted(state.processes))
    source = state.processes[vm][0]
    yield 3, f"refresh {vm}"
    yield 2, f"{HAND} fail {vm} {source}, cleanup {vm}"
    yield 1, f"{HAND} fail {vm} {source}"
    yield 2, f"{random.choice(('stop', 'restart', 'unmanage'))} {vm}"
    yield 1, f"maintenance {random.choice((vm, source))}"
    if not (targets := [node for node in nodes if node not in (source, *standby)]):
        return
    target = random.choice(targets)
    yield 5, f"migrate {vm} {target}"
    yield 1, f"migrate {vm} {target}, undo"
    yield 2, random.choice((f"ban {vm} {source}", f"prefer {vm} {target}"))
    yield 2.5, f"evacuate {source}{random.choice(('', '', ' --standby'))}"
    yield 0.5, f"{HAND} standby {source}"
    yield 0.5, f"{HAND} move {vm} {target}"
    yield 2.5, f"{HAND} slow-move {vm} {target}, abort {vm}"
    scope = random.choice(("cluster", vm))
    end = f"maintenance {scope} --end"
    there, back = (f"{HAND} virsh-migrate {vm} {node}" for node in (target, source))
    yield 1, f"maintenance {scope}, {there}, {end}, {back}, {end}"


def _list_mishaps(
    random: Random, nodes: Sequence[str], state: Observation
) -> Iterator[tuple[float, str]]:
    standby = state.owners("standby", "on", "true")
    moves = [
        (vm, places[0], target)
        for vm, places in sorted(state.processes.items())
        for target in nodes
        if vm in _LIVE and target not in (*places, *standby)
    ]
    if not moves:
        return
    (vm, source, target), (other, _, elsewhere) = random.choices(moves, k=2)
    for weight, command in ((4, f"migrate {vm} {target}"), (1.5, f"evacuate {source}")):
        for mishap in (FAILING, KILLED, ABANDONED):
            yield weight, f"{mishap} {vm} {command}"
        second = random.choice((f"migrate {other} {elsewhere}", f"abort {vm}", f"clear {vm}"))
        yield weight, f"{RACED} {vm} {command} & {second}"


def _is_pointless(step: str, state: Observation) -> bool:
    """Whether the step before it did not bring about what this one is for."""
    match step.split():
        case ["abort", vm]:
            return len(state.processes.get(vm, ())) < 2
        case ["cleanup", vm]:
            return vm not in state.failed
        case ["maintenance", name, "--end"]:
            return not _is_in_maintenance(name, state)
    return False


def _is_in_maintenance(name: str, state: Observation) -> bool:
    return name in state.owners("maintenance", "on", "true") or bool(
        state.owners("maintenance-mode", "true")
    )


def do_by_hand(lab: Lab, step: str, state: Observation, is_idle: Callable[[], bool]) -> bool:
    """Returns whether it has left a migration running."""
    match step.split()[1:]:
        case ["fail", vm, node]:
            lab.run(node, "crm_resource", "--fail", "--resource", vm, "--node", node, check=False)
        case ["standby", node]:
            lab.run(node, "crm_standby", "--node", node, "--update", "on")
        case ["move", vm, node]:
            lab.run(node, "crm_resource", "--move", "--resource", vm, "--node", node, check=False)
        case ["slow-move", vm, node]:
            set_speed(lab, vm, ENDLESS_MIB_PER_S)
            do_by_hand(lab, f"{HAND} move {vm} {node}", state, is_idle)
            copies = partial(is_copying, lab, vm, state)
            lab.wait(lambda: copies() or is_idle(), PATIENCE_S, f"the move of {vm}")
            if copies():
                return True
            set_speed(lab, vm, UNLIMITED_MIB_PER_S)
        case ["virsh-migrate", vm, node]:
            # Outside maintenance, Pacemaker would harm the guest without any help of vmferry.
            if _is_in_maintenance(vm, state):
                for source in set(state.processes.get(vm, ())) - {node}:
                    uri = f"qemu+tcp://{node}/system"
                    lab.run(source, "virsh", "migrate", "--live", "--unsafe", DOMAINS[vm], uri)
        case _:
            raise ValueError(f"no such step: {step}")
    return False


def is_copying(lab: Lab, vm: str, state: Observation) -> bool:
    return any(
        "Data remaining" in lab.run(at, "virsh", "domjobinfo", DOMAINS[vm], check=False)
        for at in state.processes.get(vm, ())
    )


def set_speed(lab: Lab, vm: str, mib_per_s: int) -> None:
    for node in lab.nodes:
        lab.run(node, "virsh", "migrate-setspeed", DOMAINS[vm], mib_per_s, check=False)
