"""No constraint loses its record after a kill or a failure, whatever a colleague does next."""

from __future__ import annotations

import asyncio
import re

import pytest

from simulation.trial import Case, Trial, run
from simulation.witness import get_id

_MOST_STEPS = 8


def make_trial(first: str) -> type[Trial]:
    """Return a trial in which a colleague runs `first`, and then whatever `check` advises."""

    class Cleanup(Trial):
        async def _operate(self, limit: asyncio.Timeout) -> None:
            if self.operation.earlier:
                await self.start(self.operator, self.operation.earlier).ended.wait()
            await self._begin()
            await self._all_ended()
            await asyncio.sleep(30)
            await self._rest()
            self._is_judged = True
            line = first
            for _ in range(_MOST_STEPS):
                await self.start(self.colleague, line).ended.wait()
                await self._rest()
                check = self.start(self.colleague, "check", options=())
                await check.ended.wait()
                advised = re.search(r"`vmferry ((?:clear|abort) \w+)`", check.output["stdout"])
                if advised is None:
                    break
                line = advised[1]
            added = map(get_id, self._leftovers() - self._before)
            self._complain(f"{each} is left" for each in sorted(added) if each.startswith("cli-"))
            self._complain(f"the record of {name} is left" for name in self.state.records)

    return Cleanup


@pytest.mark.parametrize(
    ("case", "first"),
    [
        ("0 restart-several killed-for-good@6", "clear web1"),
        ("0 restart-several killed-for-good@6", "abort web2"),
        ("1 evacuate killed-for-good@9", "clear web1"),
        ("1 migrate killed-for-good@4", "refresh web1"),
        ("1 migrate killed-for-good@4", "restart web1 --allow-reboot"),
        ("1 balance killed-for-good@4", "refresh web1"),
        ("1 failback killed-for-good@6", "abort web1"),
        ("0 unstandby copy-stalls@9 killed-for-good@17", "abort web1"),
    ],
)
def test_the_advice_of_check_leads_to_a_clean_cluster(case: str, first: str) -> None:
    result = run(Case.parse(case), make_trial(first))
    assert result.case == Case.parse(case)
    assert not result.complaints, "\n".join(result.trace)


@pytest.mark.parametrize(
    "case",
    [
        # A recovery pins web1, and the evacuation then moves it again.
        "0 evacuate-busy replica-lures@7",
        "1 evacuate-busy replica-lures@7",
        # web1 is blocked when its move ends. The fencing of its node restarts it on the target.
        "187 migrate source-stops-services@4 source-silent@5",
        # vmferry is killed after a recovery has pinned web1.
        "0 unstandby copy-stalls@9 killed-for-good@17",
    ],
)
def test_no_constraint_is_left_unnamed_after_a_failed_migration(case: str) -> None:
    result = run(Case.parse(case))
    assert result.case == Case.parse(case)
    assert not result.complaints, "\n".join(result.trace)
