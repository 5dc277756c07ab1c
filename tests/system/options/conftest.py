"""The tools of a release, and the options that it knows."""

from __future__ import annotations

import os

import pytest

from lab import releases
from support.options import table
from support.options.clusters import Options
from support.options.known_options import known, metadata
from support.options.recorded_cluster import Tools

CLUSTERS = int(os.environ.get("VMFERRY_OPTION_CLUSTERS", "40"))
"""So that CI ends in time; the suite `scheduler` asks about 2,000."""
BATCH = 20


@pytest.fixture(scope="session")
def tools() -> Tools:
    """Of this machine, or of the release that VMFERRY_LAB_RELEASE names."""
    (release,) = releases.of_nodes(None, 1)
    return Tools(releases.prepare((release,))[release].directory)


@pytest.fixture(scope="session")
def options(tools: Tools) -> Options:
    return table.tried(known(metadata(tools.root)))


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """A test about generated clusters is one for each batch of them: they run side by side."""
    if "seeds" in metafunc.fixturenames:
        batches = [range(first, first + BATCH) for first in range(0, CLUSTERS, BATCH)]
        later = [pytest.param(batch, marks=pytest.mark.variant) for batch in batches[1:]]
        ids = [f"from {batch[0]}" for batch in batches]
        metafunc.parametrize("seeds", [batches[0], *later], ids=ids)
