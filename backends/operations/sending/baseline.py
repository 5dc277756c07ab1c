"""Tells whether the checks of a write are still valid after the configuration has changed."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager

from lxml import etree

from backends.aio.race import cancel
from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.model.errors import Outdated
from backends.model.plan import Command
from backends.pacemaker.cib.patches import apply_patch, find_changes
from backends.pacemaker.cib.relevance import is_relevant_change
from backends.pacemaker.xml import parse

_EPOCHS = re.compile(rb'\s((?:admin_)?epoch)="(\d+)"')
_HEAD = re.compile(rb"<cib\s[^>]*")


class Baseline:
    """The CIB with which the checks began, and each configuration that was read since.

    The checks use whichever CIB is the newest. So a relevant change invalidates them even if it has
    been reverted by the time of the write.
    """

    def __init__(self, cib: bytes) -> None:
        self.cib = cib
        """The CIB for which the checks are known to be valid."""
        self._later: list[bytes] = []

    def add(self, cib: bytes) -> None:
        """Remember this CIB, unless only the status has changed since the baseline."""
        if self._later or _read_epochs(cib) != _read_epochs(self.cib):
            self._later.append(cib)

    async def advance(self, commands: Iterable[Command]) -> bool:
        """Move the baseline to the newest CIB seen. Return `False` if a configuration change in
        between invalidates the safety checks of these commands."""
        planned = " ".join(map(_mentioned_text, commands))
        for cib in [*self._later]:
            if await run_in_thread(is_relevant_change, self.cib, cib, planned):
                return False
            self.cib = self._later.pop(0)
        return True


@asynccontextmanager
async def take_baseline(backend: Backend) -> AsyncIterator[Baseline]:
    """Yield the present CIB as a `Baseline` that collects each later configuration change."""
    version = backend.cluster.version
    baseline = Baseline(await backend.configuration())
    if version is not None and version.epoch < int(_read_epochs(baseline.cib).get(b"epoch", 0)):
        await backend.refresh()  # the commands are derived from the state, which must not be older

    async def add_new_configurations() -> None:
        epoch = version and version.epoch
        async for cluster in backend.states():
            if cluster.version is not None and cluster.version.epoch != epoch:
                epoch = cluster.version.epoch
                baseline.add(await backend.configuration())

    following = asyncio.create_task(add_new_configurations())
    try:
        yield baseline
    finally:
        await cancel(following)


async def require_only_patched(
    backend: Backend, cib: bytes, patch: Command, commands: Iterable[Command]
) -> None:
    """Raise `Outdated` if the configuration differs from `cib` plus `patch` in a way that matters
    to these commands."""
    baseline = Baseline(await run_in_thread(_patch_copy, cib, patch))
    baseline.add(await backend.configuration())
    if not await baseline.advance(commands):
        raise Outdated("somebody else has changed the configuration in the meantime")


def is_result_of(cib: bytes, before: bytes, patch: Command) -> bool:
    """Return whether the configuration of `cib` is exactly that of `before` plus `patch`."""
    expected, present = (
        parse(each, "cibadmin").find("configuration") for each in (_patch_copy(before, patch), cib)
    )
    if expected is None or present is None:
        return False
    return not [*find_changes(expected, present, "/cib/configuration")]


def _mentioned_text(command: Command) -> str:
    """Return the names, values and XML that the command writes into the configuration."""
    settings = (f"{name} {value or ''}" for name, value in command.meaning.settings)
    return " ".join((*settings, command.xml))


def _patch_copy(cib: bytes, patch: Command) -> bytes:
    """Return the CIB as it will be after this patch."""
    root = parse(cib, "cibadmin")
    apply_patch(root, patch.xml)
    return etree.tostring(root)


def _read_epochs(cib: bytes) -> dict[bytes, bytes]:
    """Return `epoch` and `admin_epoch` by name, without parsing the whole CIB."""
    head = _HEAD.search(cib)
    return dict(_EPOCHS.findall(head[0])) if head else {}
