"""Masks the files of an archive so that the scheduler decides as it does on the originals. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from copy import deepcopy

from lxml import etree

from backends.pacemaker.config.digests import translate_digests
from backends.pacemaker.config.resolver import ResolvedConfig
from backends.pacemaker.dates import Clock
from backends.pacemaker.secrets import REDACTED, Secrets
from backends.pacemaker.xml import parse

_DIGEST = re.compile(r"\b[0-9a-f]{32}\b")
_OUTDATED = "0" * 32
"""Matches no parameters, like the digest that it replaces."""


class ArchiveMask:
    """Remembers all CIBs so far, since a later file may repeat a password that has been changed."""

    def __init__(self) -> None:
        self.secrets = Secrets()
        self._seen: dict[tuple[str | None, str], dict[str, int]] = defaultdict(dict)
        """By element and masked value, the real values in their order."""
        self._digests: dict[str, dict[str, str]] = defaultdict(dict)
        """By masked resource and real digest, the digest of the masked parameters."""

    def mask_text(self, text: str) -> str:
        """Logs may quote digests, with which a reader could check guesses of a password."""
        text = self.secrets.mask(text)
        return _DIGEST.sub(_OUTDATED, text) if "digest" in text or "hash" in text else text

    def mask_xml(self, text: bytes, at: float) -> bytes:
        """`at`: the time for which rules are evaluated. Raises `BadAnswer`."""
        root = parse(text, "Pacemaker")
        real = deepcopy(root)
        self.secrets.learn(root)
        self.secrets.mask_prose(root)
        for comment in root.iter(etree.Comment):
            comment.text = self.secrets.mask(comment.text or "")
        for element in root.iter("nvpair", "recipient", "docker", "podman"):
            for key in ("value", "options", "run-command"):
                self._mask_setting(element, key)
        self._replace_digests(
            ResolvedConfig(real, Clock(at)), ResolvedConfig(root, Clock(at)), root
        )
        return etree.tostring(root, encoding="utf-8")

    def _mask_setting(self, element: etree._Element, key: str) -> None:
        """Each new secret of a setting gets one more star, so that a change remains a change."""
        value = element.get(key, "")
        masked = self.secrets.mask_value(element.get("name", ""), value)
        if masked != value and not self.secrets.is_decisive(element):
            seen = self._seen[element.get("id"), masked]
            stars = "*" * seen.setdefault(value, len(seen))
            element.set(key, masked.replace(REDACTED, REDACTED + stars, 1))

    def _replace_digests(
        self, real: ResolvedConfig, masked: ResolvedConfig, root: etree._Element
    ) -> None:
        for resource, digests in translate_digests(real, masked):
            self._digests[resource] |= digests
        for history in root.iter("lrm_resource"):
            resource = history.get("id", "").partition(":")[0]
            for entry in history.iter("lrm_rsc_op") if resource in self._digests else ():
                for key in ("op-digest", "op-restart-digest", "op-secure-digest"):
                    if digest := entry.get(key):
                        entry.set(key, self._digests[resource].get(digest, _OUTDATED))
        for pair in root.iter("nvpair"):
            if pair.get("name") in ("#digests-all", "#digests-secure"):
                pair.set(
                    "value",
                    re.sub(r"([^,:]+)(:[^,]+:)(\w+)", self._unfenced, pair.get("value", "")),
                )

    def _unfenced(self, match: re.Match[str]) -> str:
        """A node records `DEVICE:AGENT:DIGEST` for each device that has unfenced it."""
        device, agent, digest = match.groups()
        if device not in self._digests:
            return match[0]
        return device + agent + self._digests[device].get(digest, _OUTDATED)
