"""What really happened in an incident, and how an answer is compared with it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

Answer = Mapping[str, Any]
NEAR_S = 1.0


@dataclass(frozen=True, slots=True)
class Down:
    """A guest did not run. `ended`: when it had booted again."""

    vm: str
    began: float
    ended: float | None


@dataclass(frozen=True, slots=True)
class Link:
    """One thing that happened, and to what."""

    kind: str
    vm: str | None = None
    node: str | None = None

    def is_told_by(self, entry: Answer) -> bool:
        return entry["kind"] == self.kind and all(
            wanted in (None, entry[name]) for name, wanted in (("vm", self.vm), ("node", self.node))
        )


@dataclass(frozen=True, slots=True)
class Truth:
    """`subject`: of whom is asked. `links`: from the first cause on. `user` on `origin` is who
    caused it; `None` where nobody did, or nothing records it. `says`: what the first sentence
    contains. `press`: what is named as still in the way."""

    subject: str
    links: tuple[Link, ...]
    user: str | None = None
    origin: str | None = None
    says: str = ""
    press: str = ""

    def objections(self, answer: Answer) -> list[str]:
        """What `vmferry why SUBJECT --json` got wrong: the cause, the object, who."""
        told = list(_told(answer))
        found = []
        if not told or not self.links[0].is_told_by(told[0]):
            found.append(f"the first cause is not {self.links[0]}")
        if told and answer["cause"] != told[0]["kind"]:
            found.append("the cause is not the first of the chain")
        rest = iter(told)
        missing = [link for link in self.links if not any(link.is_told_by(each) for each in rest)]
        found += [f"not told, or out of order: {link}" for link in missing[:1]]
        if not self._is_named(answer["who"]):
            found.append(f"who: {answer['who']}, not {self.user} on {self.origin}")
        return found

    def objections_to_words(self, answer: Answer) -> Iterator[str]:
        if self.says not in (answer["summary"] or ""):
            yield f"the first sentence lacks {self.says!r}"
        if self.press not in " ".join(each["text"] for each in answer["still_in_the_way"]):
            yield f"not named as still in the way: {self.press!r}"

    def _is_named(self, who: object) -> bool:
        if self.user is None or not isinstance(who, str):
            return who is self.user
        return who.split()[0] == self.user and who.endswith(f" on {self.origin}")


def outages_in(since: Answer) -> list[Answer]:
    """Those in `vmferry since --json`, each once."""
    every = (each["outage"] for each in _effects({"effects": since["entries"]}))
    return list({(each["vm"], each["began"]): each for each in every if each}.values())


def errors_s(told: Sequence[Answer], seen: Sequence[Down]) -> dict[str, float]:
    """How much too late each begin and end is told. No outage may be missing or invented."""
    told = sorted(told, key=lambda each: (each["vm"], each["began"]))
    seen = sorted(seen, key=lambda each: (each.vm, each.began))
    assert [(each["vm"], each["ended"] is None) for each in told] == [
        (each.vm, each.ended is None) for each in seen
    ], f"told: {told}\nseen: {seen}"
    found = {}
    for number, (outage, down) in enumerate(zip(told, seen, strict=True), 1):
        found[f"begin {number} ({down.vm})"] = round(outage["began"] - down.began, 2)
        if down.ended is not None:
            found[f"end {number} ({down.vm})"] = round(outage["ended"] - down.ended, 2)
    return found


def _told(answer: Answer) -> Iterator[Answer]:
    """The chain, and behind it what the event led to."""
    chain, event = answer["chain"], answer["event"]
    assert isinstance(chain, Sequence)
    yield from chain
    if isinstance(event, Mapping):
        yield from _effects(event)


def _effects(entry: Answer) -> Iterator[Answer]:
    effects = entry["effects"]
    assert isinstance(effects, Sequence)
    for effect in effects:
        yield effect
        yield from _effects(effect)
