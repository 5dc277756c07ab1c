"""Workflows on the lab."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from backends.clusters.live.backend import LiveBackend
from backends.journal.store import Journal
from lab import Lab
from support.engine.aftermath import Aftermath
from support.engine.interrupted_command import CommandLine
from support.engine.operator import Operator
from support.engine.tally import Tally
from support.live.login import login_to

Connect = Callable[..., LiveBackend]


@pytest.fixture
def aftermath(settled_lab: Lab, tally: Tally) -> Aftermath:
    """The lab as it was before the test."""
    return Aftermath(settled_lab, tally)


@pytest.fixture
def connect(settled_lab: Lab) -> Connect:
    """A new, unopened backend over the lab, entered by charlie unless another is said."""
    return partial(new_backend, settled_lab)


def new_backend(lab: Lab, host: str = "charlie") -> LiveBackend:
    return LiveBackend([host], login_to(lab))


@pytest.fixture
def journal(tmp_path: Path) -> Journal:
    return Journal(tmp_path / "acts")


@pytest.fixture
def vmferry(settled_lab: Lab, tmp_path: Path) -> CommandLine:
    return CommandLine(settled_lab, tmp_path)


@pytest.fixture
def operator(settled_lab: Lab, tmp_path: Path) -> Operator:
    for node in settled_lab.nodes:  # the first such call is so slow that it looks like a hang
        settled_lab.run(node, "virsh", "version; domstats")
    return Operator(settled_lab, tmp_path / "operator")


@pytest.fixture
def colleague(settled_lab: Lab, tmp_path: Path) -> Operator:
    """Knows of the operator only through the cluster."""
    return Operator(settled_lab, tmp_path / "colleague")
