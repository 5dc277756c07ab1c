"""Decompress large answers that the node has compressed with `xz`.

sshd's own compression has a window of 32 kB. A large CIB repeats itself over longer distances. That
is why `xz -1` makes it two to four times smaller than sshd does, in the same time.
"""

from __future__ import annotations

import lzma

from backends.model.errors import BadAnswer
from backends.model.failures import cite

_MAGIC = b"\xfd7zXZ\0"


def decompress(text: bytes, *, most_bytes: int) -> bytes:
    """Decompress xz data; return any other data unchanged.

    Raises `BadAnswer` if the data is cut off or damaged, or if the result would exceed
    `most_bytes`.
    """
    if not text.startswith(_MAGIC):
        return text
    unpacking = lzma.LZMADecompressor(lzma.FORMAT_XZ)
    try:
        whole = unpacking.decompress(text, most_bytes)
    except lzma.LZMAError as error:
        raise BadAnswer(f"a compressed answer that is damaged ({cite(str(error))})") from None
    if not unpacking.eof:
        cut = unpacking.needs_input
        wrong = "that is truncated" if cut else f"of more than {most_bytes >> 20} MiB"
        raise BadAnswer(f"a compressed answer {wrong}")
    return whole
