"""Finds what a test left behind: rebooted guests, constraints, failed actions, maintenance."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from difflib import unified_diff
from xml.etree import ElementTree

from lab import Lab, site
from support.engine.tally import Cause, Tally
from support.waiting import PATIENCE_S


class Aftermath:
    """Remembers the lab as it is before an act, and compares."""

    def __init__(self, lab: Lab, tally: Tally) -> None:
        self._lab = lab
        self._tally = tally
        self.begin()

    def begin(self, *, but: str = "") -> None:
        """Whatever was changed until now, the test wanted it so; only this element must go."""
        self._guests = {vm.name: self._lab.guest(vm.name) for vm in self._lab.vms}
        self._said = self._lab.consoles.sizes()
        lines = configuration(self._lab)
        self._configuration = [line for line in lines if not but or repr(but) not in line]
        self._maintained = in_maintenance(self._lab)
        self._reboots: dict[str, Cause] = {}

    def expect_reboot(self, vm: str, cause: Cause) -> None:
        self._reboots[vm] = cause

    def expect_removal(self, *constraints: str) -> None:
        """These constraints are there, and it is the purpose of the act that they go."""
        for constraint in constraints:
            (line,) = (line for line in self._configuration if repr(("id", constraint)) in line)
            self._configuration.remove(line)

    def check(self, *, failures: bool = False) -> None:
        """Assert that no guest was rebooted but those expected, and that nothing is left.

        `failures`: this scenario must leave a failed action.
        """
        rebooted = self._check_harm(self._reboots)
        assert rebooted == self._reboots.keys(), f"not rebooted: {self._reboots.keys() - rebooted}"
        self.check_configuration()
        assert self._lab.cluster.failures() is failures

    def check_configuration(self) -> None:
        changed = "\n".join(unified_diff(self._configuration, configuration(self._lab), n=0))
        assert not changed, changed

    def check_harm(self, at_risk: Collection[str], cause: Cause) -> None:
        """Assert that no guest was rebooted but some of these, and that nothing else is harmed."""
        self._check_harm(dict.fromkeys(at_risk, cause))

    def _check_harm(self, expected: Mapping[str, Cause]) -> set[str]:
        """The VMs that were rebooted; each of them was expected."""
        self._tally.tests += 1
        # What Pacemaker would still do might restart a guest.
        self._lab.wait(self._lab.cluster.is_idle, PATIENCE_S, "the cluster at rest")
        after = self._lab.wait_guests()
        for vm, guest in self._guests.items():
            if after[vm].boot_id == guest.boot_id:
                assert after[vm].ticks > guest.ticks, f"the guest of {vm} has lost time"
        rebooted = {vm for vm, guest in after.items() if guest.boot_id != self._guests[vm].boot_id}
        surprised = rebooted - expected.keys()
        twice = self._lab.consoles.ran_twice(self._said)
        maintained = [each for each in in_maintenance(self._lab) if each not in self._maintained]
        left = leftovers(self._lab)
        self._tally.surprised += len(surprised)
        self._tally.expected.update(expected[vm] for vm in rebooted - surprised)
        self._tally.twice += len(twice)
        self._tally.maintenance += len(maintained)
        self._tally.constraints += len(left)
        assert not surprised, f"rebooted by surprise: {sorted(surprised)}"
        assert not twice, f"two guests at once: {twice}"
        assert not maintained, f"left in maintenance: {maintained}"
        assert not left, f"constraints left: {left}"
        return rebooted


def configuration(lab: Lab) -> list[str]:
    """All that is configured and means something, one element a line, to compare."""
    return [
        f"{element.tag} {sorted(element.items())}"
        for section in lab.cluster.configuration().values()
        for element in ElementTree.fromstring(section).iter()
    ]


def in_maintenance(lab: Lab) -> list[str]:
    """What has a maintenance attribute that is true."""
    pairs = lab.cib().iterfind("./configuration//nvpair")
    names = ("maintenance", "maintenance-mode")
    on = (
        pair
        for pair in pairs
        if pair.get("name") in names and pair.get("value", "").lower() == "true"
    )
    return [pair.get("id", "") for pair in on]


def leftovers(lab: Lab) -> list[str]:
    """The ids of the constraints that moves and bans left, except the site's own."""
    seeded = (site.BAN, *site.HOMES.values()) if lab.is_site else ()
    ids = [location.get("id", "") for location in lab.cib().iter("rsc_location")]
    return [name for name in ids if name.startswith("cli-") and name not in seeded]
