"""Spares Textual the work that no test looks at. All that is replaced here is private to it."""

from __future__ import annotations

import asyncio

import pytest
from textual._compositor import Compositor
from textual.color import Color
from textual.css.model import RuleSet
from textual.css.styles import RenderStyles
from textual.css.stylesheet import Stylesheet
from textual.dom import DOMNode
from textual.pilot import Pilot
from textual.renderables.blank import Blank
from textual.screen import Screen

_FRAMES_S = 0.05
"""Three frames: a change, its layout, and what is called after that."""
_INSTANT_S = 0.001

_render_update = Compositor.render_update
_parse_rules = Stylesheet._parse_rules
_parsed: dict[object, list[RuleSet]] = {}


def _parse_once(sheet: Stylesheet, *source: object, **options: object) -> list[RuleSet]:
    key = (*source, *options.items(), *sheet._variables.values())
    if key not in _parsed:
        _parsed[key] = _parse_rules(sheet, *source, **options)
    return _parsed[key]


class _StylesOnDemand(dict[str, RenderStyles]):
    """The styles of a widget's component classes. Textual works out all of them after each change
    of the focus, though few are drawn."""

    def __init__(self, sheet: Stylesheet, node: DOMNode) -> None:
        self._sheet = sheet
        self._node = node
        self._names = node._get_component_classes()

    def __contains__(self, name: object) -> bool:
        return name in self._names

    def __missing__(self, name: str) -> RenderStyles:
        component = DOMNode(classes=name)
        component._attach(self._node)
        self._sheet.apply(component)
        self[name] = component.styles
        return component.styles


def _style_components_on_demand(sheet: Stylesheet, node: DOMNode) -> None:
    if not node._get_component_classes():
        return
    used = node._component_styles
    node._component_styles = _StylesOnDemand(sheet, node)
    if any(node._component_styles[name] != styles for name, styles in used.items()):
        node.refresh()


def _paint_nothing(compositor: Compositor, *_: object, **__: object) -> None:
    compositor._dirty_regions.clear()


async def _until_idle(*_: float) -> None:
    """Virtual time passes only while nothing is left to do. Textual would watch the processor."""
    await asyncio.sleep(_FRAMES_S)


async def _until_received(_pilot: Pilot[None]) -> bool:
    """Textual would send a message to each widget, and wait for it."""
    await asyncio.sleep(_INSTANT_S)
    return True


@pytest.fixture(autouse=True)
def headless(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """For apps on a virtual clock. Widgets are laid out as usual, but drawn only when a test reads
    the screen, unless it is marked `painted`."""
    monkeypatch.setattr(Stylesheet, "_parse_rules", _parse_once)
    monkeypatch.setattr("textual.pilot.wait_for_idle", _until_idle)
    monkeypatch.setattr("textual.app.wait_for_idle", _until_idle)
    monkeypatch.setattr(Pilot, "_wait_for_screen", _until_received)
    if not request.node.get_closest_marker("painted"):
        monkeypatch.setattr(Compositor, "render_update", _paint_nothing)
        monkeypatch.setattr(Stylesheet, "_process_component_classes", _style_components_on_demand)


def _draw_without_dimming(screen: Screen[object], color: Color) -> Blank:
    screen._compositor.render_strips()
    return Blank(color)


def draw_each_frame(monkeypatch: pytest.MonkeyPatch) -> None:
    """Run all code that draws, at half the cost of `painted`. What a dialog covers is not shown."""
    monkeypatch.setattr(Compositor, "render_update", _render_update)
    monkeypatch.setattr("textual.screen.BackgroundScreen", _draw_without_dimming)
