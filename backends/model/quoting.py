"""Escape text for XML. The standard library's function would load its HTTP client."""

from __future__ import annotations

_ESCAPES = str.maketrans(
    {
        "&": "&amp;",
        "<": "&lt;",
        ">": "&gt;",
        '"': "&quot;",
        "'": "&apos;",
        "\t": "&#9;",
        "\n": "&#10;",
        "\r": "&#13;",
    }
)
"""White space is escaped too: in an attribute, a parser would turn it into spaces."""


def escaped(text: str) -> str:
    """Escape text for an element, or for an attribute in quotes.

    Control characters, which XML 1.0 does not allow, stay: every parser then refuses the document.
    """
    return text.translate(_ESCAPES)
