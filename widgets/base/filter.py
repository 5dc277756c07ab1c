"""The syntax of filters, such as `web|db !stopped`. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable

from msgspec import Struct


class Term(Struct, frozen=True):
    """One word of a filter."""

    alternatives: tuple[str, ...]
    is_negated: bool


def parse_filter(text: str) -> list[Term]:
    """Split a filter into terms. An operator without a word is ignored: it is still being typed."""
    return [
        Term(alternatives, word.startswith("!"))
        for word in text.casefold().split()
        if (alternatives := tuple(filter(None, re.split("[|,]", word.removeprefix("!")))))
    ]


def matches(text: str, terms: Iterable[Term]) -> bool:
    """Return whether the text satisfies every term, in any letter case."""
    text = text.casefold()
    return all(any(each in text for each in term.alternatives) != term.is_negated for term in terms)
