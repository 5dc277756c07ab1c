"""A `cli-` constraint is what it says, whatever its id, and is written back as it was read."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from backends.analysis.constraints import clearing_all, clearing_own, plan_clearing, removed_by_move
from backends.doctor.examine import examine
from backends.model.change import ChangeKind
from backends.model.commands.constraint_commands import moves
from backends.model.plan import VerdictKind
from backends.model.record import Record
from backends.operations.workflows.change.commands import plan_change
from backends.pacemaker.cib.editor import Editor
from support.pacemaker.cibs import cib, history, nvpairs, op, vm
from support.pacemaker.file_cluster import LocalTools, open_cluster

pytestmark = pytest.mark.usefixtures("tools")

ON_ALPHA = '<expression id="there" attribute="#uname" operation="eq" value="alpha"/>'
SINCE = '<date_expression id="since" operation="gt" start="2001-01-01"/>'
UNTIL = '<date_expression id="until" operation="lt" end="2099-01-01 00:00:00Z"/>'
HOME = 'id="cli-prefer-web" node="alpha" score="100">'
CUSTOM = {
    "finite": HOME,
    "negative": 'id="cli-prefer-web" node="alpha" score="-10">',
    "lifetime": f'id="cli-prefer-web"><rule id="r" score="100">{ON_ALPHA}{UNTIL}</rule>',
    "condition": f'id="cli-prefer-web"><rule id="r" score="INFINITY">{ON_ALPHA}{SINCE}</rule>',
    "role": 'id="cli-prefer-web" node="alpha" score="INFINITY" role="Promoted">',
    "renamed": 'id="cli-prefer-old" node="alpha" score="INFINITY">',
    "finite ban": 'id="cli-ban-web-on-bravo" node="bravo" score="-10">',
    "ban for a role": 'id="cli-ban-web-on-bravo" node="bravo" score="-INFINITY" role="Promoted">',
}
each_custom = pytest.mark.parametrize("words", CUSTOM.values(), ids=CUSTOM)


@pytest.fixture
def local(tmp_path: Path) -> LocalTools:
    return LocalTools(tmp_path)


def make_cib(words: str, stickiness: int = 200, allow_migrate: str = "true") -> bytes:
    """Return a cluster in which web runs on alpha."""
    started, absent = [op("web", "start", 10)], [op("web", "monitor", 10, rc=7)]
    return cib(
        vm("web", {"allow-migrate": allow_migrate}),
        constraints=f'<rsc_location rsc="web" {words}</rsc_location>',
        rsc_defaults=nvpairs("meta_attributes", "all", {"resource-stickiness": str(stickiness)}),
        status=history(1, "alpha", web=started) + history(2, "bravo", web=absent),
        nodes=("alpha", "bravo"),
        schema="none",
    )


def list_constraints(text: bytes) -> list[tuple]:
    section = etree.fromstring(text).find("configuration/constraints")
    return [(each.tag, dict(each.attrib)) for each in section.iterdescendants("*")]


def send(local: LocalTools, text: bytes, edits) -> bytes:
    owner = Record("", "run", "root@jump", "2027-01-01T00:00:00Z")
    return local.change(text, Editor(text, owner).write(edits).argv)


@each_custom
async def test_a_move_leaves_it_as_it_was(words: str, local: LocalTools) -> None:
    before = make_cib(words)
    backend = await open_cluster(local, before)
    web = backend.cluster.vm("web")
    assert (await backend.plan(["web"], "bravo")).verdict.kind is not VerdictKind.REFUSED
    removed = removed_by_move(backend.cluster, web, "bravo")
    planned = plan_clearing(backend.cluster, web, "bravo")

    moving = send(local, before, [moves({"web": "bravo"})])
    cluster = (await open_cluster(local, moving)).cluster
    for edits in (planned, clearing_own(cluster, cluster.vm("web"), "bravo", removed)):
        assert list_constraints(send(local, moving, edits)) == list_constraints(before)


@pytest.mark.parametrize(("stickiness", "returns_to"), [(50, "alpha"), (200, None)])
async def test_a_plan_counts_the_restored_score(stickiness, returns_to, local: LocalTools) -> None:
    backend = await open_cluster(local, make_cib(HOME, stickiness))
    assert (await backend.plan(["web"], "bravo")).verdict.returns_to == returns_to


async def test_a_low_score_for_the_target_does_not_hold_the_vm(local: LocalTools) -> None:
    home = 'id="home" node="alpha" score="1000"></rsc_location>'
    target = '<rsc_location rsc="web" id="cli-prefer-web" node="bravo" score="100">'
    backend = await open_cluster(local, make_cib(home + target))
    assert (await backend.plan(["web"], "bravo")).verdict.returns_to == "alpha"


@each_custom
async def test_it_is_lifted_by_its_id_and_undo_writes_it_back(words, local: LocalTools) -> None:
    before = make_cib(words)
    cluster = (await open_cluster(local, before)).cluster
    [own] = cluster.vm("web").constraints
    kind = ChangeKind.LIFT_BAN if own.direction == "ban" else ChangeKind.LIFT_PREFERENCE
    change = plan_change(cluster, kind, "web", own.node)
    [lift], [undo], [clear] = change.steps, change.undo, clearing_all(cluster.vm("web"))

    assert list_constraints(local.change(before, clear.argv)) == []
    lifted = local.change(before, lift.command.argv)
    assert list_constraints(lifted) == []
    assert list_constraints(local.change(lifted, undo.command.argv)) == list_constraints(before)


async def test_a_ban_under_an_old_name_refuses_the_move(local: LocalTools) -> None:
    ban = 'id="cli-ban-old-on-bravo" node="bravo" score="-INFINITY">'
    verdict = (await (await open_cluster(local, make_cib(ban))).plan(["web"], "bravo")).verdict
    assert verdict.kind is VerdictKind.REFUSED
    assert verdict.reasons[0].endswith("vmferry ban web bravo --lift")


@pytest.mark.parametrize(
    ("stickiness", "allow_migrate", "warns"),
    [(0, "false", True), (200, "false", False), (0, "true", False)],
)
async def test_the_doctor_foresees_a_reboot_on_the_way_home(
    stickiness: int, allow_migrate: str, warns: bool, local: LocalTools
) -> None:
    text = make_cib(HOME.replace("alpha", "bravo"), stickiness, allow_migrate)
    report = await examine(await open_cluster(local, text))
    assert any(each.check == "stickiness" for each in report.findings) == warns
