"""The doctor on the real cluster."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import pytest

from backends.clusters.live.backend import LiveBackend
from backends.model.findings import Report
from backends.model.plan import Plan
from lab import Lab, inquest
from support.doctor_report import examined
from support.live.login import login_to
from support.workflow_helpers import preview_plan

Doctor = Callable[[], Awaitable[Report]]
Preview = Callable[[str, str], Awaitable[Plan]]


@pytest.fixture(scope="module")
def seeded_lab(lab: Lab, request: pytest.FixtureRequest) -> Lab:
    """The lab as it was seeded, once for a file whose tests put right what they break."""
    lab.reset()
    inquest.begin_test(lab.base, request.node.nodeid)
    return lab


@pytest.fixture
def doctor(seeded_lab: Lab) -> Doctor:
    """Examine the lab, entered by charlie."""

    async def call() -> Report:
        login = login_to(seeded_lab)
        async with LiveBackend(["charlie"], login, read_only=True) as backend:
            return await examined(backend)

    return call


@pytest.fixture
def preview(seeded_lab: Lab) -> Preview:
    """What `vmferry preview` says on the lab, entered by charlie."""

    async def call(vm: str, node: str) -> Plan:
        login = login_to(seeded_lab)
        async with LiveBackend(["charlie"], login, read_only=True) as backend:
            return await preview_plan(backend, vm, node)

    return call
