"""Errors and secrets in lines that `cluster/stacks/test_ipmi.py` has recorded on the lab."""

from pathlib import Path

from backends.analysis.remedies import fix_for
from backends.logs.diagnosis import diagnose
from backends.logs.fence_agents import find_fencing_error
from backends.logs.parser import LineParser
from backends.model.failures import FailedOperation
from backends.model.replace import replace
from backends.pacemaker.secrets import masked

SAMPLES = Path(__file__).parents[2] / "samples" / "logs"
NO_LOGIN = "fence_ipmilan: Unable to obtain correct plug status or plug is not available"


def read(name):
    parser = LineParser("alpha", {}, near=1.8e9)
    return [parser.parse(f"pacemaker:{each}") for each in (SAMPLES / name).read_text().splitlines()]


def test_a_failed_fence_device_gets_the_error_of_its_own_agent():
    lines = read("wrong-bmc-password.txt")
    start = FailedOperation("ipmi-charlie", "start", "alpha", 0, lines[-1].at, of_fence_device=True)
    error = diagnose(start, lines, [])
    assert error.message == NO_LOGIN
    assert "password of ipmi-charlie" in fix_for(error)
    assert diagnose(replace(start, resource="ipmi-bravo"), lines, []).message is None


def test_a_failed_fencing_gets_the_error_of_its_agent():
    lines = read("failed-fencing.txt")
    assert find_fencing_error("charlie", lines) == NO_LOGIN
    assert find_fencing_error("alpha", lines) is None


def test_no_part_of_a_former_password_is_left():
    said = " ".join(masked(line.text) for line in read("former-password.txt"))
    assert "Configuration change" in said and "Typo" not in said and "ss x" not in said
