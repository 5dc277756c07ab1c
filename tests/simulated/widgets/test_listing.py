"""The list: one VM on a line, the most serious problems first; by keys and mouse."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from rich.cells import cell_len
from textual import on
from textual.app import App, ComposeResult
from textual.pilot import Pilot

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import Assessment, HealthInputs
from backends.model.cluster import Cluster, Migration, NodeState, Operation, Phase, VMState
from backends.model.guest import Traffic
from backends.model.replace import replace
from support.core.clusters import NODES, make_cluster, vm
from widgets.listing.view import Listing

PICTURE = replace(
    make_cluster(
        replace(vm("web10"), memory_bytes=1 << 30),
        replace(vm("web2", "bravo"), memory_bytes=4 << 30),
        vm("db", "charlie", VMState.BLOCKED),
        vm("mail", "alpha", VMState.MIGRATING),
    ),
    migrations=(Migration("mail", "alpha", "bravo", Phase.COPYING),),
    nodes=(*NODES[:2], replace(NODES[2], state=NodeState.UNCLEAN)),
)
TRAFFIC = {"web2": Traffic(1024, 0, 5, 5), "web10": Traffic(1 << 20, 2 << 20), "db": Traffic(9)}


class ListingApp(App[None]):
    def __init__(self, cluster: Cluster) -> None:
        super().__init__()
        self.cluster = cluster
        self.highlighted: list[tuple[str | None, str | None]] = []
        self.marked: frozenset[str] = frozenset()

    def compose(self) -> ComposeResult:
        yield Listing()

    def show(self, cluster: Cluster) -> None:
        self.cluster = cluster
        assessment = Assessment(judge_health(cluster, HealthInputs()))
        self.query_one(Listing).show(cluster, assessment, self.marked, TRAFFIC)

    @on(Listing.Highlighted)
    def _highlighted(self, event: Listing.Highlighted) -> None:
        self.highlighted.append((event.vm, event.node))

    @on(Listing.MarkWanted)
    def _mark(self, event: Listing.MarkWanted) -> None:
        self.marked ^= {*event.vms}
        self.show(self.cluster)


@asynccontextmanager
async def listing(
    cluster: Cluster = PICTURE, size: tuple[int, int] = (120, 12)
) -> AsyncIterator[tuple[ListingApp, Listing, Pilot[None]]]:
    app = ListingApp(cluster)
    async with app.run_test(size=size) as pilot:
        app.show(cluster)
        view = app.query_one(Listing)
        view.focus()
        await pilot.pause()
        yield app, view, pilot


def text(view: Listing, y: int) -> str:
    return view.render_line(y).text


async def test_the_sickest_is_first_and_says_what_is_wrong_with_it() -> None:
    async with listing() as (_, view, _pilot):
        assert view.shown[0] == "db"
        assert "✖ blocked on charlie" in text(view, 1)
        assert view.shown[1:] == ("mail", "web2", "web10")


@pytest.mark.parametrize("width", [80, 120])
async def test_long_names_keep_what_tells_them_apart(width: int) -> None:
    names = [f"kvm-production-frankfurt-{n}.example.com" for n in (93, 54)]
    vms = [vm(f"vm_acme-production-postgres-{n}", names[0]) for n in (71, 82)]
    cluster = replace(
        make_cluster(*vms),
        nodes=tuple(replace(NODES[0], name=name) for name in names),
        migrations=(Migration(vms[0].id, *names, Phase.COPYING),),
    )
    async with listing(cluster, (width, 12)) as (_, view, _pilot):
        assert all(number in text(view, 1) for number in ("71", "93", "54"))
        assert all(number in text(view, 2) for number in ("82", "93"))


async def test_the_cursor_follows_its_vm_through_every_order() -> None:
    async with listing() as (app, view, pilot):
        await pilot.press("end")
        assert app.highlighted[-1] == ("web10", "alpha")
        await pilot.press("s")
        assert view.order.column == "VM"
        assert view.shown == ("db", "mail", "web2", "web10")
        assert view.entry is not None
        assert view.entry.key == "web10"
        await pilot.press("R")
        assert view.shown.index("web10") == 0
        assert "▌ web10" in text(view, 1)


async def test_a_narrow_list_shows_the_rate_that_it_is_sorted_by_and_unknown_is_last() -> None:
    async with listing(size=(80, 12)) as (_, view, pilot):
        assert not view.shows_rates
        await pilot.press(*"s" * 10)
        assert view.shows_rates
        assert "disk▾" in text(view, 0)
        assert "3M/s" in text(view, 1)
        assert view.shown == ("web10", "web2", "db", "mail")
        await pilot.press("R")
        assert view.shown == ("web2", "web10", "db", "mail")
        await pilot.press("s", "s")  # No VM has tags or a description.
        assert view.order.column == "what is wrong"


async def test_a_click_on_a_head_sorts_by_it_and_again_the_other_way() -> None:
    async with listing() as (_, view, pilot):
        at = text(view, 0).index("memory")
        await pilot.click(Listing, offset=(at, 0))
        assert view.shown[:2] == ("web2", "web10")
        await pilot.click(Listing, offset=(at, 0))
        assert view.order.reverse


@pytest.mark.parametrize(
    ("key", "left"),
    [("exclamation_mark", ("db",)), ("tilde", ("mail",)), ("asterisk", ())],
)
async def test_a_quick_filter_leaves_what_is_meant_and_the_same_key_undoes_it(
    key: str, left: tuple[str, ...]
) -> None:
    async with listing() as (_, view, pilot):
        await pilot.press(key)
        assert view.shown == left
        await pilot.press(key)
        assert len(view.shown) == 4


async def test_text_filters_by_name_node_state_and_what_is_wrong() -> None:
    async with listing() as (_, view, pilot):
        for typed, found in (("WEB", {"web2", "web10"}), ("charlie", {"db"}), ("blocked", {"db"})):
            view.change(replace(view.order, text=typed))
            await pilot.pause()
            assert set(view.shown) == found


async def test_nodes_have_a_list_of_their_own() -> None:
    async with listing() as (app, view, pilot):
        await pilot.press("down")
        view.change(replace(view.order, nodes=True))
        await pilot.pause()
        assert view.shown == ("charlie", "alpha", "bravo")
        assert "✖ unclean" in text(view, 1)
        assert app.highlighted[-1] == (None, "charlie")


async def test_what_is_marked_is_seen_to_be() -> None:
    async with listing() as (_, view, pilot):
        await pilot.press("x")
        assert text(view, 1).startswith("◉ db")
        await pilot.press("asterisk")
        assert view.shown == ("db",)


async def test_what_is_wrong_has_its_room_at_any_width() -> None:
    for width in (80, 100, 140, 200):
        async with listing(size=(width, 12)) as (_, view, _pilot):
            assert "✖ blocked" in text(view, 1)
            assert len(text(view, 1)) == width


async def test_a_name_cannot_act_on_the_terminal() -> None:
    evil = make_cluster(vm("[red]x\x1b[2J"))
    async with listing(evil) as (_, view, _pilot):
        assert "\x1b" not in text(view, 1)
        assert "[red]x" in text(view, 1)


async def test_of_two_thousand_only_the_lines_in_sight_are_drawn() -> None:
    many = make_cluster(*(vm(f"vm{number}") for number in range(2000)))
    async with listing(many) as (app, view, pilot):
        assert len(view.shown) == 2000
        await pilot.press("end")
        assert app.highlighted[-1][0] == "vm1999"
        assert "vm1999" in text(view, 11)


async def test_who_is_fullest_is_the_first_by_its_share_of_memory() -> None:
    gib = 1 << 30
    sizes = {"alpha": (109, 256), "bravo": (103, 192), "charlie": (10, 64)}
    nodes = tuple(
        replace(node, memory_used_bytes=sizes[node.name][0] * gib,
                memory_bytes=sizes[node.name][1] * gib)
        for node in NODES
    )  # fmt: skip
    async with listing(make_cluster(vm(), nodes=nodes)) as (_, view, pilot):
        view.change(replace(view.order, nodes=True))
        await pilot.pause()
        view.change(replace(view.order, column="mem %"))
        await pilot.pause()
        assert view.shown == ("bravo", "alpha", "charlie")
        assert "54%" in text(view, 1)


@pytest.mark.parametrize(
    ("task", "changes", "uptime"),
    [
        ("start", {}, "3d"),
        ("migrate_from", {}, "≥3d"),
        ("monitor", {}, ""),
        ("start", {"reset_at": 299_400.0}, "10m"),
        ("start", {"state": VMState.FAILED}, ""),
    ],
)
async def test_the_uptime_claims_only_what_is_known(task, changes, uptime) -> None:
    guest = replace(vm(history=(Operation("alpha", task, 1, 0, 0, 1.0),)), **changes)
    async with listing(replace(make_cluster(guest), taken_at=300_000.0)) as (_, view, _pilot):
        end = text(view, 0).index("uptime") + len("uptime")
        assert text(view, 1)[end - 5 : end].strip() == uptime


@pytest.mark.parametrize("width", [80, 120, 200])
async def test_a_long_description_hides_no_problem(width: int) -> None:
    vms = tuple(replace(each, description="\x1b[2J店" * 99) for each in PICTURE.vms)
    async with listing(replace(PICTURE, vms=vms), (width, 12)) as (_, view, _pilot):
        assert "✖ blocked on charlie" in text(view, 1)
        assert "␛[2J店" in text(view, 4)
        assert cell_len(text(view, 4)) == width
