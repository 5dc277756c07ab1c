"""A VM has two names: that of its resource, and that of its domain. The operator types either."""

from __future__ import annotations

import re
from collections.abc import Mapping
from random import Random

_NAME = re.compile(r"[^ ,]+")


def respell(text: str, spelling: Mapping[str, str]) -> str:
    """Replace the names in a step or a command. `adopt` needs both names as they are."""
    if "adopt" in text.split():
        return text
    return _NAME.sub(lambda name: spelling.get(name[0], name[0]), text)


def draw_spelling(random: Random, step: str, domains: Mapping[str, str]) -> str:
    """Return the step with about half of its VMs named by their domains."""
    return respell(step, {vm: domain for vm, domain in domains.items() if random.random() < 0.5})


def read_spelling(step: str, domains: Mapping[str, str]) -> tuple[str, dict[str, str]]:
    """Return the step with the names of resources, and the domains that were typed for them."""
    typed = _NAME.findall(step)
    spelling = {vm: domain for vm, domain in domains.items() if domain in typed}
    return respell(step, {domain: vm for vm, domain in spelling.items()}), spelling
