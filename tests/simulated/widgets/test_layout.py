"""The board's geometry: everything has one place, and each place knows what is there."""

from __future__ import annotations

from itertools import combinations

from hypothesis import given
from hypothesis import strategies as st
from textual.geometry import Size

from widgets.board.layout import Layout, Part, arrange, arrange_in
from widgets.board.shape import Wishes, choose_shape

counts = st.lists(st.integers(0, 90), min_size=1, max_size=33)
widths = st.integers(20, 260)
heights = st.integers(8, 80)
wished = st.builds(
    Wishes,
    st.sampled_from([None, 1, 2, 3]),
    st.integers(3, 4),
    st.sampled_from([None, 0, 1]),
    st.none(),
)


def lay_out(width: int, height: int, counts: list[int], wishes: Wishes) -> Layout:
    size = Size(width, height)
    return arrange(size, counts, choose_shape(size, tuple(counts), wishes))


@given(widths, heights, counts, wished)
def test_nothing_overlaps(width: int, height: int, counts: list[int], wishes: Wishes) -> None:
    layout = lay_out(width, height, counts, wishes)
    for one, other in combinations(layout.columns, 2):
        assert not one.overlaps(other)
    for column, region in enumerate(layout.columns):
        cells: set[tuple[int, int]] = set()
        for index in range(layout.counts[column]):
            card = layout.card(column, index)
            assert region.contains_region(card)
            assert card.y >= region.y + layout.head_height
            assert card.bottom < region.bottom
            covered = {(x, y) for y in card.line_range for x in card.column_range}
            assert not cells & covered
            cells |= covered


@given(widths, heights, counts, wished, st.data())
def test_every_card_is_found_where_it_stands(
    width: int, height: int, counts: list[int], wishes: Wishes, data: st.DataObject
) -> None:
    layout = lay_out(width, height, counts, wishes)
    column = data.draw(st.integers(0, len(counts) - 1))
    for index in range(layout.counts[column]):
        card = layout.card(column, index)
        for place in ((card.x, card.y), (card.right - 1, card.bottom - 1)):
            hit = layout.at(*place)
            assert hit is not None
            assert (hit.column, hit.part, hit.card) == (column, Part.CARD, index)


@given(widths, heights, counts, wished, st.data())
def test_whatever_is_hit_stands_there(
    width: int, height: int, counts: list[int], wishes: Wishes, data: st.DataObject
) -> None:
    layout = lay_out(width, height, counts, wishes)
    x = data.draw(st.integers(-2, layout.width + 2))
    y = data.draw(st.integers(-2, layout.height + 2))
    hit = layout.at(x, y)
    if hit is None:
        assert not any(region.contains(x, y) for region in layout.columns)
    elif hit.card is None:
        assert layout.columns[hit.column].contains(x, y)
    else:
        assert layout.card(hit.column, hit.card).contains(x, y)


@given(widths, heights, counts, st.data())
def test_a_head_stays_in_sight_while_its_band_is(
    width: int, height: int, counts: list[int], data: st.DataObject
) -> None:
    layout = lay_out(width, height, counts, Wishes())
    scroll = data.draw(st.integers(0, layout.height - 1))
    band = layout.band_at(scroll)
    assert band is not None
    top = layout.head_top(band, scroll)
    assert band.top <= top <= band.top + band.height - layout.head_height
    if band.top + band.height - scroll > layout.head_height + layout.card_lines:
        assert top == scroll
        hit = layout.at(layout.columns[band.first].x + 1, scroll, scroll)
        assert hit is not None
        assert hit.part is Part.HEAD


@given(widths, heights, counts)
def test_what_does_not_fit_gets_a_scrollbar(width: int, height: int, counts: list[int]) -> None:
    size = Size(width, height)
    layout, view = arrange_in(size, counts, choose_shape(size, tuple(counts), Wishes()))
    assert view.width < width or layout.height <= view.height
    assert layout.width <= view.width


def test_nodes_are_columns_while_all_are_in_sight_and_rows_otherwise() -> None:
    narrow, wide = (lay_out(*size, [4] * 8, Wishes(expanded=2)) for size in ((80, 24), (200, 50)))
    assert [band.last - band.first for band in wide.bands] == [4, 4]
    assert narrow.has_rows and narrow.height <= 24
    assert narrow.counts == (4, 4, 4, 4, 4, 0, 0, 0)


@given(widths, heights, counts, st.data())
def test_selecting_a_visible_card_moves_nothing(width, height, counts, data) -> None:
    selected = data.draw(st.integers(0, len(counts) - 1))
    layout = lay_out(width, height, counts, Wishes(expanded=selected))
    assert layout.counts[selected] == counts[selected]
    for node, shown in enumerate(layout.counts):
        if shown:
            assert lay_out(width, height, counts, Wishes(expanded=node)) == layout


def test_all_rows_are_expanded_if_they_fit() -> None:
    layout = lay_out(80, 20, [6] * 5, Wishes(expanded=0))
    assert layout.has_rows and layout.counts == (6,) * 5 and layout.height <= 20


def test_a_few_cards_stand_below_each_other_however_wide_their_node_is() -> None:
    assert lay_out(200, 50, [3, 3], Wishes()).lanes == 1


def test_three_whole_columns_fit_80_cells() -> None:
    layout = lay_out(80, 24, [4, 4, 4], Wishes())
    assert layout.width <= 80
    assert len({region.y for region in layout.columns}) == 1


def test_cards_get_denser_only_when_they_must() -> None:
    assert lay_out(120, 40, [5, 5], Wishes()).pitch == 3
    assert lay_out(80, 40, [14, 14, 14], Wishes()).pitch == 2
    assert lay_out(80, 40, [30, 30, 30], Wishes()).pitch == 1
