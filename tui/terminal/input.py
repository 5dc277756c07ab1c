"""Turns the bytes from a terminal into Textual's messages, whatever they are.

Textual's own reader ends at a byte that is not UTF-8, and its parser at a number that it does not
expect. It also types out a sequence that it does not know, and each letter of that is a command.
"""

from __future__ import annotations

import codecs
import logging
import re
from collections.abc import Iterable

from textual._xterm_parser import XTermParser
from textual.events import Key
from textual.message import Message

log = logging.getLogger(__name__)

_PASTE_START, _PASTE_END = b"\x1b[200~", b"\x1b[201~"
_OLD_MOUSE_REPORT = re.compile(rb"\x1b\[M[^\x1b]{1,3}\Z")
"""The button, the column and the line are one byte each, and no text. Textual ignores them."""
_NO_CHARACTER = b"\xff"
"""Is never part of UTF-8, so it always becomes exactly one replacement character."""
_TYPED_OUT_SEQUENCE = re.compile(r"\^?\[.", re.DOTALL)
_MODIFIER = re.compile(
    r"(left|right)_(shift|control|alt|super|hyper|meta)|iso_level\d_shift|(caps|num|scroll)_lock"
)
"""In kitty's keyboard protocol, these are reported as keys of their own."""


class InputParser:
    """Textual's parser, with only those keys that somebody has meant as keys."""

    def __init__(self) -> None:
        self._parser = XTermParser()
        self._decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")
        self._last_bytes = b""
        self._is_pasting = False

    def feed(self, data: bytes) -> list[Message]:
        """Return the messages that these bytes complete."""
        messages: list[Message] = []
        for value in data:
            for character in self._decode(bytes([value])):
                messages += self._collect(self._parser.feed(character))
        return messages

    def tick(self) -> list[Message]:
        """Return the messages that a pause completes, such as the Esc key."""
        return self._collect(self._parser.tick())

    def _decode(self, byte: bytes) -> str:
        self._last_bytes = (self._last_bytes + byte)[-len(_PASTE_START) :]
        if self._last_bytes in (_PASTE_START, _PASTE_END):
            self._is_pasting = self._last_bytes == _PASTE_START
        is_mouse = _OLD_MOUSE_REPORT.search(self._last_bytes) is not None
        return self._decoder.decode(_NO_CHARACTER if is_mouse else byte)

    def _collect(self, parsing: Iterable[Message]) -> list[Message]:
        """Run one step of the parser, and leave out the keys that must not act."""
        try:
            messages = list(parsing)
        except Exception as error:  # noqa: BLE001  it costs only this sequence
            log.info("the terminal has sent an unreadable sequence (%s)", type(error).__name__)
            self._replace_parser()
            return []
        typed = "".join(each.character or "" for each in messages if isinstance(each, Key))
        if self._is_pasting or _TYPED_OUT_SEQUENCE.match(typed):
            return [each for each in messages if not isinstance(each, Key)]
        return [each for each in messages if not _is_modifier(each)]

    def _replace_parser(self) -> None:
        """A parser that has failed takes no more input. Keep its scale for the mouse, if usable."""
        failed, self._parser = self._parser, XTermParser()
        self._is_pasting = False
        cells, pixels = failed.terminal_size, failed.terminal_pixel_size
        if cells is not None and pixels is not None and all((*cells, *pixels)):
            self._parser.mouse_pixels = failed.mouse_pixels
            self._parser.terminal_size, self._parser.terminal_pixel_size = cells, pixels


def _is_modifier(message: Message) -> bool:
    return isinstance(message, Key) and bool(_MODIFIER.fullmatch(message.key.rpartition("+")[2]))
