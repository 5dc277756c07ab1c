"""Tells the name of a report from that of a host, by its spelling alone."""

from __future__ import annotations

import re

_PATH = re.compile(r"/|~/|\.\.?(/|$)")
_ENDING = re.compile(
    r"(\.(xml|tar)(\.(gz|bz2|xz|zst|lzma))?|\.t(gz|bz2?|xz|zst)"
    r"|\bpe-[a-z]+-\d+\.bz2|^cib-\d+\.raw|^cib\.xml\.live)$"
)
"""A single `.gz`, `.zip` or `.live` is not enough, because domains end like that."""


def names_file(word: str) -> bool:
    """Whether the word is spelt like a file. `alpha/` and `DOMAIN/user@alpha` are hosts."""
    if word.startswith("ssh://"):
        return False
    host = host_in(word)
    return host is None or bool(_ENDING.search(host.lower()))


def host_in(word: str) -> str | None:
    """The word without `user@`; `None` if it is a path."""
    host = word.rstrip("/").rpartition("@")[2]
    return None if _PATH.match(word) or "/" in host else host
