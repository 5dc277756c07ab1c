"""No message chains colons, in any scenario of the demo."""

from __future__ import annotations

import re

import pytest

from backends.clusters.simulated.scenarios import SCENARIOS
from backends.model.failures import cite
from backends.model.text import count_colons, with_label, with_reason

COMMANDS = ("status", "why web1", "since -12h", "audit", "doctor", "evacuate alpha --dry-run")
FURTHER_COMMANDS = {
    "calm": ("rolling-reboot --dry-run", "fence-test alpha --dry-run"),
    "no-probes": ("abort web1 --dry-run",),
    "node-loss": ("why delta",),
    "night": ("why alpha",),
    "unfit": ("rolling-reboot --dry-run",),
}
LABEL = re.compile(r"^(vmferry|warning|note|why|because): ")


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_a_message_has_one_colon_at_most(vmferry, scenario):
    chained = []
    for command in (*COMMANDS, *FURTHER_COMMANDS.get(scenario, ())):
        ended = vmferry("demo", "--vms", "12", "--scenario", scenario, *command.split())
        assert "--help" not in ended.err
        cells = re.split(r"\n *|  +", ended.out + ended.err)
        chained += (each for each in cells if count_colons(LABEL.sub("", each)) > 1)
    assert not chained, "\n".join(chained)


@pytest.mark.parametrize(
    ("statement", "reason", "text"),
    [
        ("web1 failed", None, "web1 failed"),
        ("web1 failed at 02:13", "no disk", "web1 failed at 02:13: no disk"),
        ("web1 stays", "ssh: no key", "web1 stays (ssh: no key)"),
        ("web1: stopped", "no quorum", "web1: stopped (no quorum)"),
        ("web1: stopped", 'ssh: "a: b"', 'web1: stopped (ssh, "a: b")'),
        ("web1 failed", cite('no "disk: a"'), "web1 failed: \"no 'disk: a'\""),
        ("web1 failed", cite("web1: error: no disk", "web1"), 'web1 failed: "error: no disk"'),
    ],
)
def test_a_reason_adds_no_second_colon(statement, reason, text):
    assert with_reason(statement, reason) == text


def test_a_label_takes_the_only_colon_outside_quotations():
    assert with_label("also", 'ssh: "a: b" at 02:13') == 'also: ssh, "a: b" at 02:13'
