"""From the report of an incident, vmferry names the same cause as on the live cluster."""

from __future__ import annotations

import json
import os
import shutil
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from backends.history.inputs import fencings
from cluster.live.test_command_line import vmferry
from lab.program import ON_NODE, install_program
from support.incidents.reports import COLLECTORS, FOLDER, cause_in, collect, mend_crmsh
from support.incidents.scene import KEPT, Scene
from support.incidents.truth import Answer

pytestmark = [pytest.mark.lab, pytest.mark.incident]
LIBVIRT_PORT = "16509"


def fencing(scene: Scene) -> None:
    with scene.rebooting("app1"):
        scene.lab.kill("charlie")
    scene.back("charlie")


def migration(scene: Scene) -> None:
    refusing = ("INPUT", "-p", "tcp", "--dport", LIBVIRT_PORT, "-j", "REJECT")
    with scene.rule("bravo", *refusing, "--reject-with", "tcp-reset"), scene.rebooting("web1"):
        scene.move("web1", "bravo", by="bravo")


def within_a_second(value):
    if isinstance(value, dict):
        return {key: within_a_second(each) for key, each in value.items()}
    if isinstance(value, list):
        return [within_a_second(each) for each in value]
    return pytest.approx(value, abs=1) if isinstance(value, float) else value


def monitor(scene: Scene) -> None:
    with scene.rebooting("db1"):
        scene.lab.run("bravo", "virsh", "destroy", "db1")


@pytest.mark.parametrize(
    ("stage", "vm", "cause"),
    [
        (fencing, "app1", "node-lost"),
        (migration, "web1", "prefer"),
        (monitor, "db1", "monitor-failed"),
    ],
)
def test_each_report_gives_the_live_cause(
    scene: Scene, stage: Callable[[Scene], None], vm: str, cause: str
) -> None:
    """The reports are opened on a node, whose Pacemaker is as new as the cluster's."""
    node, since = scene.lab.members["alpha"], time.time()
    scene.monitor_often("db1")
    scene.begin()
    stage(scene)
    live = scene.why(vm)
    assert live["cause"] == cause
    install_program(node.root)
    for member in scene.lab.members.values():
        mend_crmsh(member)
    node.run("rm", "-rf", FOLDER)
    node.run("mkdir", FOLDER)

    def why(report: Path) -> Answer:
        if (kept := os.environ.get(KEPT)) is not None:
            folder = Path(kept) / stage.__name__
            shutil.copytree(report.parent, folder, dirs_exist_ok=True)
            (folder / "live.json").write_text(json.dumps(live))
        answer: Answer = json.loads(
            node.run(ON_NODE, "why", vm, "--json", f"{FOLDER}/{report.name}")
        )
        return answer

    own = Path(f"{node.root}{FOLDER}/vmferry.tar.gz")
    written = vmferry(scene.lab, "report", "--archive", str(own), state=scene.state)
    assert written.returncode == 0, written.stderr
    answer = why(own)
    # Pacemaker 2.1.2 dates a fencing by whole seconds of uptime, and its report by the log.
    is_rounded = fencings.has_uptimes(node.run(*fencings.HISTORY).encode())
    assert {key: answer[key] for key in live} == (within_a_second(live) if is_rounded else live)
    for collector in COLLECTORS:
        assert cause_in(why(collect(node, collector, since))) == cause_in(live), collector
