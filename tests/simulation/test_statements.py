"""The quick part of the runs that judge what vmferry says."""

from __future__ import annotations

import pytest

from simulation.search import run
from simulation.trial import Case
from support.sizes import sized

QUICK = [
    "0 said:migrate",
    "1 said:migrate restart-in-maintenance@1",
    "1 said:migrate connections-lost@4",
    "1 said:board-evacuate queue-paused@6",
]
FURTHER = [
    "0 said:migrate-tied",
    "21 said:migrate-tied hand-brings-other@5",
    "127 said:balance arrival-fails@4 guest-off@11",
    "1 said:refresh",
    "0 said:failback source-dies@8",
    "7 said:drop-evacuating source-stops-services@6 target-leaves@8",
    "0 said:restart",
    "1 said:ban guest-off@1",
    "0 said:migrate source-dies@4",
    "1 said:evacuate source-leaves@1",
    "1 said:fence-test",
    "1 said:rolling-reboot",
    "0 said:drop",
]


@pytest.mark.parametrize("line", sized([*QUICK, *FURTHER], quick=QUICK))
def test_all_that_vmferry_says_is_true(line: str) -> None:
    result = run(Case.parse(line))
    assert not result.complaints, "\n".join(result.trace)
    assert str(result.case) == line


def test_a_guest_that_no_probe_has_reached_is_not_called_stopped() -> None:
    result = run(Case.parse("9542 said:cleanup source-stops-services@5 answer-lost@13"))
    trace = "\n".join(result.trace)
    [last_line] = [each for each in result.trace if "`cleanup web1 --yes` exits with 1" in each]
    assert "web1 was not probed on alpha, where its guest may still be running" in last_line
    assert "is stopped" not in last_line and "was stopped" not in last_line
    assert '"web1 is not running"' in trace.partition("alpha was fenced")[2], trace
    assert not result.complaints, trace
