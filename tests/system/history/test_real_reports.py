"""`why` on real reports from Debian 12, cut down to the files and lines that it reads."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.usefixtures("tools")
SAMPLES = Path(__file__).parents[2] / "samples"
VMFERRY = Path(sys.executable).with_name("vmferry")


@pytest.mark.parametrize(
    ("name", "vm", "chain", "says"),
    [
        ("fencing-crm_report", "app1", ["node-lost", "node-fenced"], "down for 7 s"),
        ("migration-crmsh", "web1", ["prefer", "migrate_to-failed"], "Connection refused"),
        ("monitor-sos", "db1", ["monitor-failed"], "`virsh destroy`"),
    ],
)
def test_why_says_what_it_said_live(
    name: str, vm: str, chain: list[str], says: str, tmp_path: Path
) -> None:
    report = SAMPLES / "reports" / f"{name}.tar.xz"
    environment = {"PATH": "/usr/bin:/bin", "HOME": str(tmp_path), "TZ": "EAST-9"}
    printed = subprocess.check_output([VMFERRY, "why", vm, "--json", report], env=environment)
    answer = json.loads(printed)
    assert [each["kind"] for each in answer["chain"]][: len(chain)] == chain
    assert says in answer["summary"]
