"""The colours: a calm dark theme and a light one. Only migrations have a theme's accent."""

from __future__ import annotations

from collections.abc import Mapping

from textual.theme import BUILTIN_THEMES, Theme

from backends.model.replace import replace

DARK = Theme(
    name="vmferry-dark",
    primary="#7aa5cc",
    secondary="#86b5a6",
    accent="#3fe0ff",
    success="#8abd7f",
    warning="#dba85c",
    error="#dd7f76",
    foreground="#d5dae0",
    background="#11151a",
    surface="#171c22",
    panel="#1f262e",
    dark=True,
    variables={
        "block-cursor-text-style": "none",
        "footer-key-foreground": "#7aa5cc",
        "footer-description-foreground": "#9aa4ae",
        "footer-background": "#171c22",
        "scrollbar": "#323c47",
        "scrollbar-hover": "#465362",
        "scrollbar-active": "#7aa5cc",
        "scrollbar-background": "#151a20",
        "scrollbar-background-hover": "#151a20",
        "scrollbar-background-active": "#151a20",
        "scrollbar-corner-color": "#151a20",
        "input-selection-background": "#7aa5cc 35%",
    },
)

LIGHT = Theme(
    name="vmferry-light",
    primary="#2c6594",
    secondary="#2f7766",
    accent="#9c00a8",
    success="#2d6a29",
    warning="#7d5208",
    error="#b03a33",
    foreground="#262b31",
    background="#f7f6f2",
    surface="#efeee9",
    panel="#e4e2db",
    dark=False,
    variables={
        "block-cursor-text-style": "none",
        # Textual would darken these until they are nearly black.
        "text-success": "#006410",
        "text-warning": "#8f3f00",
        "text-error": "#b00020",
        "footer-key-foreground": "#2c6594",
        "footer-description-foreground": "#5c646c",
        "footer-background": "#efeee9",
        "scrollbar": "#c3c1b8",
        "scrollbar-hover": "#aaa89f",
        "scrollbar-active": "#2c6594",
        "scrollbar-background": "#efeee9",
        "scrollbar-background-hover": "#efeee9",
        "scrollbar-background-active": "#efeee9",
        "scrollbar-corner-color": "#efeee9",
    },
)

SIXTEEN_COLOURS = "ansi-dark"
"""Textual's theme that emits nothing but the terminal's own 16 colours."""
SIXTEEN_ON_LIGHT = "ansi-light"
"""The same for a light background, where yellow cannot be read."""
CHANGED_THEMES = (DARK, LIGHT, replace(BUILTIN_THEMES[SIXTEEN_COLOURS], accent="ansi_bright_cyan"))
"""Those that the app has to register."""
OURS = (DARK.name, LIGHT.name, SIXTEEN_COLOURS, SIXTEEN_ON_LIGHT)
"""Themes that were checked with every view."""

_LIGHT_BACKGROUNDS = ("7", "9", "10", "11", "12", "13", "14", "15")


def choose_theme(environment: Mapping[str, str], *, has_16_colours: bool) -> str:
    """Choose the theme that suits the terminal. `COLORFGBG` ends with its background colour."""
    is_light = environment.get("COLORFGBG", "").rpartition(";")[2] in _LIGHT_BACKGROUNDS
    if has_16_colours:
        return SIXTEEN_ON_LIGHT if is_light else SIXTEEN_COLOURS
    return LIGHT.name if is_light else DARK.name
