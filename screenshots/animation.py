"""Joins screenshots of Textual into one animated SVG. What several frames share is there once."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import accumulate

_CELLS = re.compile(r"<rect fill=[^>]*crispEdges\"/>|<text class=\"t-r\d+\".*?</text>", re.DOTALL)
_POINTER = re.compile(r'<path class="pointer".*?/>')
_CELL = (12.2, 24.4)
"""Its width and height in Textual's screenshots."""
_STYLE = re.compile(r"\.(t-r\d+) \{ (.*?) \}")


def with_pointer(svg: str, column: int, line: int) -> str:
    """A terminal leaves the mouse pointer to the desktop, so a screenshot has none."""
    x, y = (column + 0.5) * _CELL[0], (line + 0.5) * _CELL[1]
    arrow = f"M{x:.1f} {y:.1f}v28l7 -6l5 11l5 -2l-5 -11h9z"
    return f'{svg}<path class="pointer" d="{arrow}" fill="#fff" stroke="#000" stroke-width="2"/>'


def animate(frames: Sequence[tuple[str, float]], poster: int) -> str:
    """`frames`: each with its seconds. `poster`: the one for viewers that do not animate."""
    pictures = [re.sub(r"terminal-\d+", "t", svg) for svg, _ in frames]
    shown_in: dict[str, list[int]] = defaultdict(list)
    for number, svg in enumerate(pictures):
        for element in _elements(svg):
            shown_in[element].append(number)
    groups: dict[tuple[int, tuple[int, ...]], str] = defaultdict(str)
    for element, numbers in shown_in.items():
        layer = ("<rect", "<text", "<path").index(element[:5])
        groups[layer, tuple(numbers)] += element
    *starts, total_s = accumulate((seconds for _, seconds in frames), initial=0.0)
    rules, body = ["@media (prefers-reduced-motion){g{animation:none!important}}"], []
    for name, ((_, among), elements) in enumerate(sorted(groups.items())):  # backgrounds first
        steps = "".join(
            f"{100 * start / total_s:.2f}%{{opacity:{int(number in among)}}}"
            for number, start in enumerate(starts)
            if not number or (number in among) != (number - 1 in among)
        )
        rules.append(f"@keyframes k{name}{{{steps}}}")
        style = f"animation:k{name} {total_s:g}s step-end infinite"
        body.append(f'<g opacity="{int(poster in among)}" style="{style}">{elements}</g>')
    window, matrix = _POINTER.sub("", _CELLS.sub("", pictures[poster])), '<g class="t-matrix">'
    window = window.replace("</style>", "\n".join([*rules, "</style>"]))
    return window.replace(matrix, "\n".join([matrix, *body]))


def _elements(svg: str) -> Iterator[str]:
    """With their styles in them, since each frame numbers its classes anew."""
    styles = dict(_STYLE.findall(svg))
    yield from _POINTER.findall(svg)
    for element in _CELLS.findall(svg):
        if not re.search(r">(&#160;|\s)*</text>", element):
            yield re.sub(r'class="(t-r\d+)"', lambda name: f'style="{styles[name[1]]}"', element)
