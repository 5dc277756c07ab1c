"""Masks all values of an archive that nobody reads, so that the scheduler decides as it does on the
originals. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from copy import deepcopy
from itertools import islice, product
from typing import cast

from lxml import etree

from backends.history.report.needed import NeededValues
from backends.history.report.repeats import Repeats
from backends.logs.diagnosis import CANDIDATES
from backends.model.concealment import REDACTED
from backends.pacemaker.agents import KNOWN, Agents
from backends.pacemaker.config.digests import translate_digests
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.dates import Clock
from backends.pacemaker.secrets import Secrets
from backends.pacemaker.xml import parse

_DIGEST = re.compile(r"\b[0-9a-f]{32}\b")
_DIGESTS = ("op-digest", "op-restart-digest", "op-secure-digest")
_OUTDATED = "0" * 32
"""Matches no parameters, like the digest that it replaces."""
_OF_CONTAINERS = ("options", "run-command")
"""The scheduler makes the parameters of a bundle's container of these."""


class ArchiveMask:
    """Remembers all CIBs so far, since a later file may repeat a password that has been changed."""

    def __init__(self, agents: Agents = KNOWN) -> None:
        self._secrets = Secrets()
        self._needed = NeededValues(agents)
        self._repeats = Repeats()
        self._repeats.keep(CANDIDATES)
        self._seen: dict[tuple[str, ...], dict[str, int]] = defaultdict(dict)
        """By setting and masked value, the real values in their order."""
        self._digests: dict[str, dict[str, str]] = defaultdict(dict)
        """By resource and real digest, the digest of the masked parameters."""
        self._masked: set[str] = set()
        """The resources that have had a masked parameter."""

    def learn_rules(self, text: bytes) -> None:
        """Call this for all CIBs before the first is masked. An attribute that only some of them
        need would otherwise seem to have changed. Raises `BadAnswer`."""
        root = parse(text, "Pacemaker")
        self._needed.learn(root)
        self._secrets.learn_rules(root)

    def mask_text(self, text: str) -> str:
        """Logs may quote digests, with which a reader could check guesses of a password."""
        text = self._secrets.mask(self._repeats.mask(text))
        return _DIGEST.sub(_OUTDATED, text) if "digest" in text or "hash" in text else text

    def mask_markdown(self, text: str) -> str:
        """The report was written without the known secrets, but may repeat other masked values."""
        return "\n".join(self._repeats.mask(line, is_markdown=True) for line in text.split("\n"))

    def mask_xml(self, text: bytes, at: float) -> bytes:
        """`at`: the time for which rules are evaluated. Raises `BadAnswer`."""
        root = parse(text, "Pacemaker")
        real = deepcopy(root)
        self._needed.learn(root)
        self._secrets.learn(root)
        for secret in self._secrets.found:
            self._repeats.add_secret(secret)
        for comment in root.iter(etree.Comment):
            self._repeats.add((comment.text or "").strip(), is_prose=True)
            comment.text = REDACTED
        for element, key, value in _list_values(root):
            self._mask_value(element, key, value)
        for element in root.iterfind(".//*[@exit-reason]"):
            if reason := element.get("exit-reason"):
                element.set("exit-reason", self.mask_text(reason))
        self._replace_digests(
            ResolvedConfig(real, Clock(at)), ResolvedConfig(root, Clock(at)), root
        )
        return etree.tostring(root, encoding="utf-8")

    def _mask_value(self, element: etree._Element, key: str, value: str) -> None:
        """Each new value of a setting gets one more star, so that a change remains a change."""
        masked = value
        if self._is_unread(element, key):
            self._repeats.add(value, is_prose=key == "description")
            masked = REDACTED
        elif key == "update-user":  # A client can send any text as its user.
            masked = self._secrets.mask_repeats(value)
        elif key in ("value", *_OF_CONTAINERS) and not self._secrets.is_decisive(element):
            masked = self._secrets.mask_value(element.get("name", ""), value)
        self._repeats.keep(masked)
        if masked != value:
            seen = self._seen[*_identify(element), key, masked]
            stars = "*" * seen.setdefault(value, len(seen))
            element.set(key, masked.replace(REDACTED, REDACTED + stars, 1))

    def _is_unread(self, element: etree._Element, key: str) -> bool:
        if key == "value" and element.tag == "nvpair":
            return not self._needed.includes(element)
        return key == "description" or (key == "value" and element.tag == "recipient")

    def _replace_digests(
        self, real: ResolvedConfig, masked: ResolvedConfig, root: etree._Element
    ) -> None:
        changed = set()
        for resource, digests in translate_digests(real, masked):
            self._digests[resource] |= digests
            changed.add(resource)
        self._masked |= changed
        for history in root.iter("lrm_resource"):
            resource = history.get("id", "").partition(":")[0]
            known = self._digests[resource]
            for entry, key in product(history.iter("lrm_rsc_op"), _DIGESTS):
                if not (digest := entry.get(key)):
                    continue
                if resource not in changed:
                    known.setdefault(digest, digest)  # It stays valid if a parameter is added.
                entry.set(key, known.get(digest, _OUTDATED))
        for pair in root.iter("nvpair"):
            if pair.get("name") in ("#digests-all", "#digests-secure"):
                pair.set(
                    "value",
                    re.sub(r"([^,:]+)(:[^,]+:)(\w+)", self._unfenced, pair.get("value", "")),
                )

    def _unfenced(self, match: re.Match[str]) -> str:
        """A node records `DEVICE:AGENT:DIGEST` for each device that has unfenced it."""
        device, agent, digest = match.groups()
        if device not in self._masked:
            return match[0]
        return device + agent + self._digests[device].get(digest, _OUTDATED)


def _list_values(root: etree._Element) -> Iterator[tuple[etree._Element, str, str]]:
    """Yield all attributes, except exit reasons and the numbers of the operation histories."""
    for element in root.iter(etree.Element):
        if element.tag == "lrm_rsc_op":
            continue
        for key, value in cast("list[tuple[str, str]]", element.items()):
            if value and key != "exit-reason":
                yield element, key, value


def _identify(element: etree._Element) -> tuple[str, str]:
    """Name a setting. An nvpair gets a new id if a tool deletes it and sets it again."""
    if element.tag != "nvpair":
        return element.get("id", ""), ""
    owner = next(islice(element.iterancestors(), 1, None), element)
    return owner.get("id", ""), element.get("name", "")
