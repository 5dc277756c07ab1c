"""When a copy arrives is shown once, from its forecast."""

from __future__ import annotations

from textual.app import App, ComposeResult

from backends.analysis.health.problems import Assessment
from backends.model.cluster import Migration
from backends.model.replace import replace
from support.board_app import forecasts, on_board
from support.sample_clusters import make_cluster, migrating
from widgets.details.pane import Details


class DetailsApp(App[None]):
    def compose(self) -> ComposeResult:
        yield Details()


PICTURE = migrating(make_cluster(), "web01", "node02")
(COPY,) = PICTURE.migrations


async def told_of(copy: Migration) -> str:
    """By the card, and by the details."""
    cluster = replace(PICTURE, migrations=(copy,))
    async with on_board(cluster) as hands:
        _, y = hands.where("web01")
        card = "\n".join(hands.lines()[y : y + 2])
    app = DetailsApp()
    async with app.run_test():
        details = app.query_one(Details)
        details.show(cluster, "web01", None, assessment=Assessment(forecasts=forecasts(cluster)))
        return f"{card}\n{details.content.plain}"


async def test_a_copy_that_never_ends_does_not_arrive_either() -> None:
    told = await told_of(replace(COPY, stalled=True, eta_s=77.0))
    assert "stalled" in told
    assert "web01's migration is not converging" in told
    assert "stalled, REBOOT in 1:40" in told
    assert "timeout in   1:40" in told
    assert "1:17" not in told


async def test_a_copy_that_comes_late_is_told_with_one_number() -> None:
    told = await told_of(replace(COPY, eta_s=150.0))
    assert "late" in told
    assert "web01 is likely to hit the migrate_to timeout" in told
    assert "late, REBOOT in 1:40" in told


async def test_in_the_first_pass_the_time_left_is_a_rough_one() -> None:
    told = await told_of(replace(COPY, iteration=1, eta_s=None, remaining_bytes=1 << 30))
    assert "≤0:10 this pass" in told
