"""These tests stage one rare fact at a time, and check that an operation heeds it."""

import pytest

from backends.operations.planning.proposal import Context
from support.operations.scene import living
from support.operations.staged import StagedCluster


@pytest.fixture
async def backend():
    async with living(StagedCluster()) as cluster:
        yield cluster


@pytest.fixture
def context(backend, journal):
    return Context(backend, journal)
