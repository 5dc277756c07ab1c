"""The quick part of the simulated power cuts."""

from __future__ import annotations

import re

import pytest

from simulation.outages import OUTAGES
from simulation.search import run
from simulation.trial import Case


@pytest.mark.parametrize("outage", OUTAGES)
def test_undisturbed_the_guests_shut_down_and_run_again(outage: str) -> None:
    result = run(Case(0, outage))
    assert not result.complaints, "\n".join(result.trace)
    assert result.possible


@pytest.mark.parametrize(
    ("outage", "disturbance", "moment"),
    [
        ("within-maintenance", "command-lost", "sends: power off"),
        ("within", "source-silent", "it has taken effect"),
        ("at-boot", "source-leaves", "alpha joins"),
        ("at-boot", "mains-fail-again", "web1 start"),
        ("at-boot", "battery-fails", "web1 start"),
    ],
)
def test_disturbed_they_do_so_too(outage: str, disturbance: str, moment: str) -> None:
    undisturbed = "\n".join(run(Case(0, outage)).trace)
    number = int(re.search(rf"@(\d+) .*{moment}", undisturbed)[1])
    result = run(Case(0, outage, ((disturbance, number),)))
    assert result.case.strikes
    assert not result.complaints, "\n".join(result.trace)
