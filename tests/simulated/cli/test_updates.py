"""The update command of `vmferry rolling-reboot`: where it comes from, and what is shown."""

from __future__ import annotations

import json
import math

import pytest

from backends.clusters.simulated import SimulatedBackend


def calm(nodes=3, vms=3):
    return SimulatedBackend(nodes, vms, 1, 100.0, "calm")


@pytest.mark.parametrize(
    ("of_cluster", "options", "expected"),
    [
        ("", [], "general"),
        ('update = ""', [], None),
        ('update = "own"', [], "own"),
        ('update = "own"', ["--update", "a && b"], "a && b"),
        ('update = "own"', ["--no-update"], None),
    ],
)
def test_the_most_specific_command_wins(vmferry, tmp_path, of_cluster, options, expected):
    file = tmp_path / "config.toml"
    file.write_text(f'update = "general"\n[clusters.prod]\nhosts = ["alpha"]\n{of_cluster}')
    words = ("--config", str(file), "-c", "prod", "--dry-run", "--json", *options)
    ended = vmferry("rolling-reboot", "charlie", *words, on=calm())
    assert json.loads(ended.out)["update"] == expected


@pytest.mark.parametrize(
    "options", [["--update", " "], ["--skip-update"], ["--continue", "--no-update"]]
)
def test_unclear_options_are_usage_errors(vmferry, options):
    assert vmferry("rolling-reboot", *options, on=calm()).code == 2


def test_a_failure_shows_the_output_and_ends_with_the_way_on(vmferry):
    ended = vmferry("rolling-reboot", "charlie", "--update", "false", "--yes", on=calm())
    assert ended.code == 1 and "No space left on device" in ended.err
    assert "--continue" in ended.err.splitlines()[-1]


def test_the_plan_for_eight_nodes_fits_a_small_terminal(vmferry):
    words = ("--update", "dnf -y upgrade", "--allow-reboot", "--dry-run")
    plan = vmferry("rolling-reboot", *words, on=calm(8, 24)).out
    assert "8 of 8 nodes" in plan and "`dnf -y upgrade`" in plan
    assert sum(math.ceil(len(line) / 80) for line in plan.splitlines()) < 24
