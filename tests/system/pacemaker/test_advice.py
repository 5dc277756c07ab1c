"""Each change of the CIB that the doctor or a refusal advises is put before the scheduler.

It must not stop or move a guest without saying so, and it must remove what it is advised for.
`VMFERRY_SCHEDULER_INPUTS` names a directory with further CIBs, as `NAME.xml` or `NAME/cib.xml`.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from lxml import etree

from backends.analysis.moves.verdict import refusal
from backends.doctor.examine import examine
from backends.model.change import ChangeKind
from backends.model.errors import VmferryError
from backends.model.findings import TROUBLE
from backends.model.plan import ActionKind
from backends.operations.workflows.change.commands import plan_change
from support.pacemaker.file_cluster import FileCluster, LocalTools, open_cluster
from support.pacemaker.generated_clusters import PECULIARITIES, Draft

pytestmark = pytest.mark.usefixtures("tools")

CLUSTERS = int(os.environ.get("VMFERRY_ADVICE_CLUSTERS", "10"))
FOLDER = os.environ.get("VMFERRY_SCHEDULER_INPUTS")
INPUTS = sorted([*Path(FOLDER).glob("*.xml"), *Path(FOLDER).glob("*/cib.xml")]) if FOLDER else []

WRITES = re.compile(r"(cibadmin|crm_attribute|crm_standby|crm_resource)(?!.* --(cleanup|refresh))")
IN_A_SENTENCE = re.compile(r"(?:cibadmin|crm_[a-z]+|vmferry) [^`]+")
ANNOUNCES = re.compile(r"\b(may|can) (then )?(move|restart|stop)\b")
LIFTS = {"ban": ChangeKind.LIFT_BAN, "prefer": ChangeKind.LIFT_PREFERENCE}
ASKED = (ChangeKind.START, ChangeKind.STOP, ChangeKind.RESTART)
HARMLESS = (ActionKind.START, ActionKind.OTHER)

ODD_CONSTRAINTS = (
    'id="cli-prefer-{vm}" node="{home}" score="INFINITY"',
    'id="cli-prefer-{vm}" node="{other}" score="50"',
    'id="cli-ban-renamed-on-{other}" node="{other}" score="-INFINITY"',
    'id="cli-prefer-{vm}" node="{other}" score="-100"',
    'id="cli-ban-{vm}-on-{other}" node="{other}" score="-INFINITY"',
    'id="cli-prefer-renamed" node="{home}" score="INFINITY"',
    'id="cli-prefer-{vm}" node="{other}" score="INFINITY" role="Promoted"',
    'id="cli-ban-{vm}-on-{other}" node="{other}" score="-50"',
    'id="cli-ban-{vm}-on-{other}" node="{other}" score="-INFINITY" role="Promoted"',
    'id="cli-prefer-{vm}" node="{home}" score="INFINITY"/>'
    '<rsc_location id="site" rsc="{vm}" node="{other}" score="900000"',
)


@dataclass(frozen=True)
class Advice:
    subject: tuple[str | None, ...]
    """What is wrong. The first item is its kind."""
    commands: tuple[tuple[str, ...], ...]
    is_announced: bool
    """Whether the operator is told beforehand that guests may move or stop."""


def generate(seed: int) -> bytes:
    """Return a cluster with a `cli-` constraint on vm1. Two in three have SEAPATH's agent, for
    which the advice differs."""
    draft = Draft(seed)
    for number, kind in enumerate(draft.random.sample(PECULIARITIES, 3)):
        draft.add(kind, f"x{number}")
    home = draft.homes["vm1"]
    other = next(node for node in draft.nodes if node != home)
    words = ODD_CONSTRAINTS[seed % len(ODD_CONSTRAINTS)].format(vm="vm1", home=home, other=other)
    draft.constraints = [each for each in draft.constraints if 'id="cli-' not in each]
    draft.constraints.append(f'<rsc_location rsc="vm1" {words}/>')
    cib = draft.written()
    return cib.replace(b'"heartbeat"', b'"seapath"') if seed % 3 < 2 else cib


async def list_findings(backend: FileCluster) -> dict[tuple[str | None, ...], Advice]:
    found = {}
    for finding in (await examine(backend)).findings:
        if finding.state not in TROUBLE:
            continue
        lines = [line for fix in finding.fixes for line in fix.lines]
        first_choice = re.split(r"(?m)^# or\b", "\n".join(lines))[0].splitlines()
        writes = (shlex.split(line, comments=True) for line in first_choice if WRITES.match(line))
        is_announced = any(fix.restarts for fix in finding.fixes)
        is_announced |= bool(ANNOUNCES.search(" ".join((finding.why, *lines))))
        subject = (finding.check, finding.vm, finding.node, finding.seen)
        found[subject] = Advice(subject, tuple(map(tuple, writes)), is_announced)
    return found


def list_refusals(backend: FileCluster) -> Iterator[tuple[str, str]]:
    """Yield what was asked, and why it is refused."""
    cluster = backend.cluster
    for vm in cluster.vms:
        for node in cluster.nodes:
            if verdict := refusal(cluster, (vm.id,), node.name):
                yield "move", verdict.reasons[0]
        for kind in ASKED:
            if isinstance(reason := plan_change(cluster, kind, vm.id, None), str):
                yield kind.value, reason


def read_refusals(backend: FileCluster) -> dict[tuple[str | None, ...], Advice]:
    found = {}
    for asked, reason in list_refusals(backend):
        subject, commands, is_announced = (asked, reason), [], bool(ANNOUNCES.search(reason))
        for text in IN_A_SENTENCE.findall(reason)[:1]:
            if WRITES.match(text):
                commands.append(tuple(shlex.split(text)))
            elif lift := re.fullmatch(r"vmferry (ban|prefer) (\S+) (\S+) --lift", text):
                change = plan_change(backend.cluster, LIFTS[lift[1]], lift[2], lift[3])
                assert not isinstance(change, str), f"{reason}: {change}"
                commands += [step.command.argv for step in change.steps]
                is_announced = True  # Its own plan asks the scheduler.
        found[subject] = Advice(subject, tuple(commands), is_announced)
    return found


async def list_disturbed(backend: FileCluster) -> set[tuple[str, ...]]:
    """Return what the scheduler is about to do to running guests."""
    running = {vm.id for vm in backend.cluster.vms if vm.nodes}
    actions = [each for each in await backend.simulate(()) if not each.is_blocked]
    return {
        (each.resource, each.kind.value)
        for each in actions
        if each.kind is ActionKind.FENCE or (each.resource in running and each.kind not in HARMLESS)
    }


async def try_all(tools: LocalTools, cib: bytes) -> list[str]:
    """Follow one piece of advice of each kind, and return what is wrong with them."""
    backend = await open_cluster(tools, cib)
    anyway = await list_disturbed(backend)
    findings = await list_findings(backend)
    kinds = {}
    for advice in (*findings.values(), *read_refusals(backend).values()):
        options = [word for argv in advice.commands for word in argv if word.startswith("--")]
        if advice.commands:
            kinds.setdefault((advice.subject[0], *options), advice)
    faults = []
    for advice in kinds.values():
        told = f"{advice.subject}: {'; '.join(map(shlex.join, advice.commands))}"
        print("tried", told)  # noqa: T201 (pytest -s lists them)
        changed = cib
        for argv in advice.commands:
            changed = tools.change(changed, argv)
        try:
            etree.fromstring(changed)
        except etree.XMLSyntaxError:
            pytest.skip("this release of Pacemaker writes some of its values as invalid XML")
        after = await open_cluster(tools, changed)
        if not advice.is_announced and (harm := await list_disturbed(after) - anyway):
            faults.append(f"harmful {sorted(harm)} {told}")
        left = await list_findings(after) if advice.subject in findings else read_refusals(after)
        if advice.subject in left:
            faults.append(f"useless {told}")
    return faults


@pytest.mark.parametrize("seed", range(CLUSTERS))
async def test_advice_for_a_generated_cluster(seed: int, tmp_path: Path) -> None:
    tools = LocalTools(tmp_path)
    assert await try_all(tools, tools.settle(generate(seed))) == []


if INPUTS:

    @pytest.fixture(params=INPUTS, ids=lambda path: str(path.relative_to(FOLDER)))
    def given(request: pytest.FixtureRequest) -> bytes:
        return request.param.read_bytes()

    async def test_advice_for_a_given_cib(given: bytes, tmp_path: Path) -> None:
        tools = LocalTools(tmp_path)
        try:
            await (await open_cluster(tools, given)).simulate(())
        except VmferryError as error:
            pytest.skip(f"this release of Pacemaker cannot read it: {error.what}")
        assert await try_all(tools, given) == []
