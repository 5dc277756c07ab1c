"""Reads the manual, so that tests run what its readers paste."""

from __future__ import annotations

import re

from support.paths import ROOT


def read_guide(name: str) -> str:
    return (ROOT / f"docs/guides/{name}.md").read_text()


def list_blocks(page: str) -> list[tuple[str, str]]:
    """Return the paragraph before each code block of a page, and the block's code."""
    return re.findall(r"(?m)((?:^(?!```).+\n)*)\n```\w*\n((?s:.*?))^```$", page)


def find_block(page: str, words: str) -> str:
    """Return the only code block of a page that has these words."""
    [block] = (code for _, code in list_blocks(page) if words in code)
    return block
