"""A VM's card: one or two lines of text. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from rich.cells import cell_len

from backends.analysis.moves.forecast import Forecast, reboots_in_s
from backends.model.cluster import Migration, UnmanagedDomain, VMState
from backends.model.replace import replace
from backends.model.text import (
    UNKNOWN,
    bytes_short,
    bytes_text,
    clock_text,
    duration_text,
    percent_text,
    rate_short,
    rate_text,
)
from widgets.base.lines import Background, Line, Span, StyleLookup, row
from widgets.base.marks import (
    ARRIVING_GLYPH,
    FORECAST_MARKS,
    GUARDED,
    QUEUED,
    REBOOTED,
    STALE_GLYPH,
    VM_MARKS,
    Tone,
    badges,
    load_tone,
    state_mark,
)
from widgets.base.text import gauge, gauge_parts
from widgets.board.scene import Card

_UNMANAGED = " no resource "
_BOTH_SIZES = 24
"""Cells from which a card has vCPUs beside its memory."""
_WHOLE_UNIT = 17
"""Cells from which it has `16 GiB` instead of `16G`."""
_WITH_PERCENT = 19
"""Cells from which a card of one line has its load as a number too."""
_WIDE = 34
"""Cells from which a card has words and a bar instead of short forms."""
_SHORTEST_BAR = 4
_CLOSE = 2
"""A timeout threatens if it is less than so many times the time left away."""


def paint_card(
    card: Card,
    width: int,
    lines: int,
    look: StyleLookup,
    ground: Background,
    marked: bool,
    *,
    divided: bool = False,
    spare: int = 0,
) -> tuple[Line, ...]:
    """A card of `lines` lines (1 or 2), each `width` cells wide. `divided`: a line parts it from
    the card beside it. `spare`: the cells that it has more than the narrowest card. They stay
    empty, so that all columns show the same facts."""
    edge: Span = (" ", Tone.TEXT)
    if ground is Background.CURSOR:
        edge = ("▌", Tone.ACCENT)
    if marked:
        edge = ("◉" if lines == 1 else "▌", Tone.ACCENT)
    end: Span = ("│", Tone.FAINT) if divided else (" ", Tone.TEXT)
    inner = width - 2 - spare
    if card.migration is not None:
        texts = _migrating(card, card.migration, inner, lines)
    else:
        texts = _resting(card, inner, lines, marked)
    return tuple(
        row(width, [edge, *left], [*right, end], look=look, ground=ground) for left, right in texts
    )


def paint_unmanaged(
    domain: UnmanagedDomain, width: int, lines: int, look: StyleLookup, *, has_cursor: bool
) -> tuple[Line, ...]:
    """A domain for which Pacemaker has no resource."""
    name, size = f"· {domain.name}", f"  {bytes_text(domain.memory_bytes)}"
    texts = [(name, ""), (size, _UNMANAGED)] if lines == 2 else [(name, _UNMANAGED)]
    edge: Span = ("▌", Tone.ACCENT) if has_cursor else (" ", Tone.MUTED)
    ground = Background.CURSOR if has_cursor else Background.PLAIN
    return tuple(
        row(width, [edge, (left, Tone.MUTED)], [(right, Tone.MUTED)], look=look, ground=ground)
        for left, right in texts
    )


_Spans = tuple[list[Span], list[Span]]


def _resting(card: Card, width: int, lines: int, marked: bool) -> list[_Spans]:
    vm = card.vm
    mark = state_mark(vm)
    in_words = card.stale or mark is not VM_MARKS[VMState.RUNNING]
    glyph, tone = (STALE_GLYPH, Tone.MUTED) if card.stale else (mark.glyph, mark.tone)
    title: list[Span] = [(f"{glyph} ", tone), (vm.id, _name_tone(card))]
    signs: list[Span] = [(f" {badge.glyph}", badge.tone) for badge in badges(vm, card.mobility)]
    in_full = [(f" {b.glyph} {b.word}".rstrip(), b.tone) for b in badges(vm, card.mobility)]
    if lines == 2 and _cells([*title, *in_full]) + 2 <= width:
        signs = in_full
    if card.queued_for is not None:
        signs = [] if card.queued_for == vm.node else [_queued(card.queued_for, title, width)]
    doubted = card.stale and vm.state is not VMState.UNKNOWN
    word = f"{mark.word}?" if doubted else mark.word
    percent = None if card.stale else vm.cpu_percent
    rebooted = f"{REBOOTED.glyph} REBOOTED" if card.restarted_at is not None else ""
    if marked and lines == 2:
        signs.append((" ◉", Tone.ACCENT))
    if lines == 1:
        if in_words:
            signs.insert(0, (f" {word.partition(':')[0]}", tone))
            if _cells([*title, *signs]) > width:
                signs = signs[:1]  # the name and the state matter more than badges
        elif rebooted:
            taken = sum(cell_len(text) for text, _ in (*title, *signs))
            fits = taken + 1 + cell_len(rebooted) <= width  # the name matters more than the word
            signs.append((f" {rebooted if fits else REBOOTED.glyph}", REBOOTED.tone))
        else:
            load = [(f" {gauge(percent)}", load_tone(percent)), (percent_text(percent), Tone.MUTED)]
            if width < _WITH_PERCENT:
                load.pop()
            if _cells([*title, *signs, *load]) <= width:  # names often differ only at the end
                signs += load
        return [(title, signs)]
    room = width - (len(word) + 3 if in_words else 9)
    memory = bytes_short(vm.memory_bytes)
    sizes: tuple[str, ...] = (
        f"{_count(vm.vcpus)} vCPU {bytes_text(vm.memory_bytes)}",
        bytes_text(vm.memory_bytes),
        memory,
    )
    # Cards of one width say the same things.
    sizes = sizes[(width < _BOTH_SIZES) + (width < _WHOLE_UNIT) :]
    size = next((text for text in sizes if cell_len(text) <= room), "")
    if vm.node is None and vm.vcpus is None and vm.memory_bytes is None:
        size = UNKNOWN
    left: list[Span] = [("  ", Tone.TEXT), (size, Tone.MUTED)]
    if in_words:
        return [(title, signs), (left, [(f" {word}", tone)])]
    if rebooted:
        when = f" {clock_text(card.restarted_at)[:5]}"
        room = width - 2 - cell_len(rebooted) >= cell_len(when)
        said: list[Span] = [("  ", Tone.TEXT), (rebooted + when * room, REBOOTED.tone)]
        return [(title, signs), (said, [])]
    return [(title, signs), (left, _load(percent, width))]


def _queued(target: str, title: Sequence[Span], width: int) -> Span:
    """Where it will go, if there is room for that beside its name and its load."""
    whole = (f" {QUEUED.glyph} → {target}", QUEUED.tone)
    return whole if _cells([*title, whole]) + 6 <= width else (f" {QUEUED.glyph}", QUEUED.tone)


def _load(percent: float | None, width: int) -> list[Span]:
    number = (percent_text(percent), Tone.TEXT if percent is not None else Tone.MUTED)
    if width < _WIDE - 2:
        return [(f" {gauge(percent)}", load_tone(percent)), number]
    filled, empty = gauge_parts(percent, min(16, width - 24))
    return [
        (" ", Tone.TEXT),
        (filled, load_tone(percent)),
        (empty, Tone.FAINT),
        (" ", Tone.TEXT),
        number,
    ]


def _migrating(card: Card, migration: Migration, width: int, lines: int) -> list[_Spans]:
    """Source and target show the same copy."""
    mark = VM_MARKS[VMState.MIGRATING]
    percent = migration.percent
    title: list[Span] = [
        (f"{ARRIVING_GLYPH if card.arriving else mark.glyph} ", mark.tone),
        (card.vm.id, Tone.MUTED if card.arriving else _name_tone(card)),
        (f" ← {migration.source}" if card.arriving else f" → {migration.target or '?'}", mark.tone),
    ]
    number: list[Span] = [(f" {percent_text(percent)}", Tone.STRONG)]
    if signs := _signs(card, migration):
        if lines == 2:
            return [(title, number), _signed(signs, migration, card.forecast, width)]
        return [(title, _fitting(signs, number, title, width))]
    if lines == 1:
        room = width - _cells(title) - _cells(number)
        filled, empty = gauge_parts(percent, 5 if room >= 6 else 0)  # where to is told first
        gap = " " if filled or empty else ""
        return [(title, [(f"{gap}{filled}", mark.tone), (empty, Tone.FAINT), *number])]
    if percent is None or percent >= 100:
        left: list[Span] = [("  ", Tone.TEXT), (migration.activity, mark.tone)]
        return [(title, number), (left, [])]
    numbers = _progress(migration, card.forecast, width - 2 - _SHORTEST_BAR)
    room = width - 2 - _cells(numbers)
    filled, empty = gauge_parts(percent, min(32, room))
    left = [("  ", Tone.TEXT), (filled, mark.tone), (empty, Tone.FAINT)]
    return [(title, number), (left, numbers)]


def _signed(
    signs: Sequence[Span], migration: Migration, forecast: Forecast | None, width: int
) -> _Spans:
    """The second line with the sign in place of the bar and the deadline."""
    sign = next((each for each in signs if _cells([each]) < width), signs[-1])
    numbers = _progress(replace(migration, deadline_s=None), forecast, width - 1 - _cells([sign]))
    return [(" ", Tone.TEXT), sign], numbers


def _fitting(
    signs: Sequence[Span], number: list[Span], title: Sequence[Span], width: int
) -> list[Span]:
    """The longest sign that leaves the title whole; else one that leaves the VM's name."""
    for sign in signs:
        if _cells([*title, sign, *number]) <= width:
            return [sign, *number]
    name = _cells(title[:2])
    return [next((each for each in signs if name + _cells([each]) <= width), signs[-1])]


def _cells(spans: Sequence[Span]) -> int:
    return sum(cell_len(text) for text, _ in spans)


def _signs(card: Card, migration: Migration) -> list[Span]:
    """What to know of a copy besides its progress, the longest wording first: that it is guarded,
    late or stalled, and how long until its guest is rebooted."""
    forecast = card.forecast
    mark = FORECAST_MARKS[forecast.kind] if forecast is not None and forecast.bad else None
    if card.vm.maintenance:
        words = [GUARDED.word] if mark is None else [f"{GUARDED.word}, {mark.word}", GUARDED.word]
        return [(f" {GUARDED.glyph} {word}", GUARDED.tone) for word in words]
    if mark is None:
        return []
    left_s = reboots_in_s(card.vm, migration)
    if left_s is None:
        timeout = f"{mark.word}, timeout in {duration_text(migration.deadline_s)}"
        words = [mark.word] if migration.deadline_s is None else [timeout, mark.word]
        return [(f" {mark.glyph} {word}", mark.tone) for word in words]
    left = duration_text(left_s)
    words = [f"{mark.word}, REBOOT in {left}", f"REBOOT in {left}", f"REBOOT {left}", left]
    return [(f" {mark.glyph} {word}", Tone.BAD) for word in words]


def _progress(migration: Migration, forecast: Forecast | None, room: int) -> list[Span]:
    """The rate and the time left, as far as there is room. A timeout that threatens takes the place
    of the rate."""
    rate, deadline_s = migration.rate_bytes_per_s, migration.deadline_s
    left_s, is_rough = time_left_s(migration, forecast)
    tone = Tone.BAD if forecast is not None and forecast.bad else Tone.TEXT
    time = f" {'~' * is_rough}{duration_text(left_s)}"
    left: list[Span] = [] if left_s is None else [(f"{time} left", tone)]
    ways: list[list[Span]] = []
    if deadline_s is not None and left_s is not None and deadline_s < _CLOSE * left_s:
        timeout = (f" timeout {duration_text(deadline_s)}", Tone.WARN)
        ways = [[*left, (",", Tone.MUTED), timeout], [timeout]]
    elif rate is not None:
        dot = " ·" if left else ""
        ways = [[(f" {text(rate)}{dot}", Tone.MUTED), *left] for text in (rate_text, rate_short)]
    ways += [left, [(time, tone)] if left else []]
    return next((way for way in ways if _cells(way) <= room), [])


def time_left_s(migration: Migration, forecast: Forecast | None) -> tuple[float | None, bool]:
    """Seconds until a copy ends, and whether they are only those of its current pass: how many
    passes will follow is not known at first."""
    if forecast is not None and (forecast.bad or forecast.eta_s is not None):
        return forecast.eta_s, False
    if migration.remaining_bytes is None or not migration.rate_bytes_per_s:
        return None, False
    return migration.remaining_bytes / migration.rate_bytes_per_s, True


def _name_tone(card: Card) -> Tone:
    if card.stale or card.vm.state is VMState.STOPPED:
        return Tone.MUTED
    return Tone.STRONG


def _count(number: int | None) -> str:
    return str(number) if number is not None else UNKNOWN
