"""Evaluates sets of nvpairs as Pacemaker does. Pure.

Sources: "Pacemaker Explained" 2.1, `unpack_nvpair_blocks` of 2.1.5, `pcmk__unpack_nvpair_blocks` of
3.0.2. The set with the highest score wins, and among equal scores the last one. If a value depends
on a rule that cannot be evaluated here, it is unknown, which is not the same as unset.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from lxml import etree
from msgspec import Struct

from backends.pacemaker.config.id_refs import IdIndex
from backends.pacemaker.config.rules import Situation, Truth, holds
from backends.pacemaker.config.upgrade import Upgrade
from backends.pacemaker.xml import number

INFINITY = 1_000_000


def score_of(text: str | None) -> int | None:
    """A score. `None` for a colour, whose value depends on an option, and for anything else that is
    no score."""
    said = (text or "0").strip()
    if said.lstrip("+-").lower() in ("infinity", "inf"):
        return -INFINITY if said.startswith("-") else INFINITY
    found = number(said)
    return max(-INFINITY, min(INFINITY, found)) if found is not None else None


_NO_NAMES: frozenset[str] = frozenset()
"""Shared, since an empty set takes 216 bytes, and each VM has several `Values`."""


class Values(Mapping[str, str]):
    """The values that are certain. `unsure`: the names whose value is unknown."""

    __slots__ = ("_candidates", "_known", "unsure")

    def __init__(
        self,
        known: Mapping[str, str] | None = None,
        unsure: Iterable[str] = (),
        candidates: Mapping[str, frozenset[str | None]] | None = None,
    ) -> None:
        self._known = dict(known or {})
        self.unsure = frozenset(unsure) or _NO_NAMES
        self._candidates = candidates or None

    def list_possible(self, name: str) -> frozenset[str | None]:
        """Return the values that a name may have. `None` among them means that it may be unset."""
        if self._candidates is not None and name in self._candidates:
            return self._candidates[name]
        return frozenset({self.get(name)})

    def __getitem__(self, name: str) -> str:
        return self._known[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._known)

    def __len__(self) -> int:
        return len(self._known)

    def __repr__(self) -> str:
        return f"Values({self._known!r}, {sorted(self.unsure)!r})"


def unsure(values: Mapping[str, str]) -> frozenset[str]:
    """The names whose value is unknown. An ordinary mapping has none."""
    return values.unsure if isinstance(values, Values) else frozenset()


_UNSET: frozenset[str | None] = frozenset({None})


class PossibleValues:
    """Collects the possible values of each name."""

    def __init__(self) -> None:
        self._possible: dict[str, frozenset[str | None]] = {}

    def put(self, name: str, value: str, *, truth: Truth = True, overwrite: bool = False) -> None:
        """`#default` unsets a name, even if a set with a higher score has set it."""
        before = self._possible.get(name, _UNSET)
        after: frozenset[str | None]
        if value.lower() == "#default":
            after = _UNSET
        elif overwrite or before is _UNSET:
            after = frozenset({value})
        else:
            after = frozenset(value if each is None else each for each in before)
        self._possible[name] = after if truth else before | after

    def put_below(self, other: PossibleValues) -> None:
        """Takes the values of `other` for all names that are not set yet."""
        for name, values in other._possible.items():
            own = self._possible.get(name, _UNSET)
            if None in own:
                self._possible[name] = (own - _UNSET) | values

    @property
    def values(self) -> Values:
        known: dict[str, str] = {}
        unknown: dict[str, frozenset[str | None]] = {}
        for name, (value, *others) in self._possible.items():
            if others:
                unknown[name] = self._possible[name]
            elif value is not None:
                known[name] = value
        return Values(known, unknown, unknown)


class Source(Struct, frozen=True):
    """Where the references of nvpair sets are resolved."""

    cib: IdIndex
    own: IdIndex
    """The CIB, or the resource merged with its template."""
    upgrade: Upgrade | None = None

    def sets(
        self, parent: etree._Element, tag: str, situation: Situation
    ) -> Iterator[tuple[etree._Element, IdIndex]]:
        tree = self.cib if situation.release.looks_around_templates else self.own
        for element in parent.iterchildren(tag):
            resolved = tree.resolved(element)
            if resolved is not None:
                yield resolved, self.own if resolved is element else tree

    def pairs(self, nvset: etree._Element, situation: Situation) -> Iterator[tuple[str, str]]:
        release = situation.release
        tree = self.cib if release.finds_pairs_around_templates else self.own
        if self.upgrade is not None:
            yield from self.upgrade.pairs(nvset, tree)
            return
        renamed = release.lets_references_be_renamed
        for element in nvset.iterchildren("nvpair"):
            resolved = tree.resolved(element)
            if resolved is None:
                if not renamed:
                    continue
                resolved = element
            name, value = resolved.get("name"), resolved.get("value")
            if renamed:
                name, value = element.get("name", name), element.get("value", value)
            if name is not None and value is not None:
                yield name, value


def unpack(
    into: PossibleValues,
    parent: etree._Element | None,
    tag: str,
    source: Source,
    situation: Situation,
    *,
    first: str | None = None,
) -> None:
    """Adds the sets with this tag below an element. `first`: the id of a set that wins whatever its
    score."""
    if parent is None or not len(parent):
        return
    sets = list(source.sets(parent, tag, situation))
    if len(sets) > 1:
        sets.reverse()
        sets.sort(key=lambda each: (each[0].get("id") != first or first is None, -_score(each[0])))
    for nvset, tree in sets:
        put_set(into, nvset, tree, source, situation)


def unpack_over(
    into: PossibleValues, parent: etree._Element, tag: str, source: Source, situation: Situation
) -> None:
    """Like `unpack`, but each set overwrites earlier values. Releases before 3.0 do this with an
    operation's own sets."""
    if not len(parent):
        return
    lowest_wins = situation.release.lets_lowest_operation_set_win
    sets = list(source.sets(parent, tag, situation))
    sets.reverse()
    sets.sort(key=lambda each: -_score(each[0]) if lowest_wins else _score(each[0]))
    for nvset, tree in sets:
        put_set(into, nvset, tree, source, situation, overwrite=True)


def put_set(
    into: PossibleValues,
    nvset: etree._Element,
    tree: IdIndex,
    source: Source,
    situation: Situation,
    *,
    overwrite: bool = False,
) -> None:
    truth = _in_effect(nvset, tree, situation)
    if truth is not False:
        for name, value in source.pairs(nvset, situation):
            into.put(name, value, truth=truth, overwrite=overwrite)


def _in_effect(nvset: etree._Element, tree: IdIndex, situation: Situation) -> Truth:
    rule = nvset.find("rule")
    return holds(rule, tree, situation) if rule is not None else True


def _score(nvset: etree._Element) -> int:
    return score_of(nvset.get("score")) or 0
