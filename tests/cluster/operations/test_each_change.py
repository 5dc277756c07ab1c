"""Each change, from the command line: exactly the guests that its plan names are stopped."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from lab import Lab
from lab.pace import held
from support.engine.acting import modify
from support.engine.aftermath import configuration, in_maintenance
from support.engine.running_guests import ended, running_guests
from support.paths import PROGRAM
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.variant
Run = Callable[[str], set[str]]


@pytest.fixture
def run(settled_lab: Lab, tmp_path: Path) -> Run:
    """Runs a command, and returns the VMs that its plan names as stopped."""

    def vmferry(line: str) -> set[str]:
        login = ("--host", "alpha", *settled_lab.login_options)
        words = (*login, *line.split(), "--yes", "--allow-reboot", "--json")
        done = subprocess.run(
            (PROGRAM, *words),
            env={**os.environ, "XDG_STATE_HOME": str(tmp_path)},
            capture_output=True,
            text=True,
            check=False,
            timeout=2 * PATIENCE_S,
        )
        assert done.returncode == 0, f"{line}: {done.stderr}"
        return set(json.loads(done.stdout.splitlines()[0]).get("stopped", ()))

    return vmferry


SEQUENCES = {
    "power": "stop web1: web1, start web1, restart web2: web2, stop app1 --power-off: app1, undo",
    "maintenance": (
        "maintenance web1, maintenance web1 --end, unmanage web1, manage web1, maintenance bravo, "
        "maintenance bravo --end, maintenance cluster, maintenance cluster --end, "
        "maintenance mail, undo, unmanage storage, undo"
    ),
    "ban": "ban app1 charlie --for 1h, ban app1 charlie --lift, undo, undo, undo",
    "prefer": (
        "prefer app1 alpha --for 1h, prefer app1 alpha --lift, undo, refresh app1, undo -n 2, "
        "undo -n 2, prefer web1 alpha --for 1h, undo"
    ),
    "refresh": "refresh mail1, refresh mail-ip, refresh storage, refresh fencing",
    "resources": (
        "stop storage: app1, start storage-clone, restart mail-ip: mail1, stop mail: mail1, undo, "
        "restart fencing"
    ),
}
"""Commands that leave the cluster as it was. After a colon: the guests that the command stops."""


@pytest.mark.parametrize("name", SEQUENCES)
def test_only_the_guests_of_the_plan_are_stopped(settled_lab: Lab, run: Run, name: str) -> None:
    lab = settled_lab
    configured, places, guests = configuration(lab), lab.cluster.placement(), running_guests(lab)
    for step in SEQUENCES[name].split(", "):
        line, _, expected = step.partition(":")
        named = run(line)
        before, guests = guests, running_guests(lab)
        assert ended(before, guests) == named == set(expected.split()), line
    assert (configuration(lab), lab.cluster.placement()) == (configured, places)
    assert not lab.cluster.failures()


@pytest.mark.parametrize(
    ("name", "node"), [("web1", "alpha"), ("mail-ip", "bravo"), ("storage", "charlie")]
)
def test_a_cleanup_stops_no_guest(settled_lab: Lab, run: Run, name: str, node: str) -> None:
    lab = settled_lab
    lab.run(node, "crm_resource", "--fail", "--resource", name, "--node", node)
    lab.wait(lab.cluster.failures, PATIENCE_S, "the failure")
    before = running_guests(lab)
    assert run(f"cleanup {name}") == ended(before, running_guests(lab)) == set()
    assert not lab.cluster.failures()


def test_a_refresh_finds_a_guest_that_virsh_has_migrated(settled_lab: Lab, run: Run) -> None:
    lab = settled_lab
    before = running_guests(lab)
    run("maintenance web2")  # otherwise the next monitor would start it a second time
    lab.run("alpha", "virsh", "migrate", "--live", "--unsafe", "web2", "qemu+tcp://bravo/system")
    named = run("refresh web2") | run("maintenance web2 --end")
    assert named == ended(before, running_guests(lab)) == set()
    lab.wait_for_vm("web2", "bravo")


def test_the_migration_of_a_ban_survives_a_ban_from_its_target(settled_lab: Lab, run: Run) -> None:
    lab = settled_lab
    before = running_guests(lab)

    def target() -> str | None:
        assert not banning.done(), banning.result()
        return next((n for n in lab.nodes[1:] if "web1" in lab.run(n, "virsh", "list")), None)

    lab.wait(lambda: not run("ban web1 alpha --dry-run"), PATIENCE_S, "libvirt answers in time")
    with ThreadPoolExecutor() as pool:
        with held(lab, "web1"):
            banning = pool.submit(run, "ban web1 alpha")
            node = lab.wait(target, PATIENCE_S, "the copy")
            lab.run("alpha", "crm_resource", "--ban", "--resource", "web1", "--node", node)
            lab.wait(lambda: in_maintenance(lab), PATIENCE_S, "web1 is guarded")
        assert banning.result() == set()
    assert not ended(before, running_guests(lab))
    assert lab.where("web1") not in ("alpha", node) and not in_maintenance(lab)


def test_a_fencing_is_confirmed_by_hand(settled_lab: Lab, run: Run) -> None:
    lab = settled_lab
    before = running_guests(lab)
    lab.break_fencing()
    lab.kill("charlie")
    failed = "fence_history/fence_event[@status='failed']"
    lab.wait(lambda: lab.crm_mon().find(failed) is not None, PATIENCE_S, "the fencing fails")
    assert run("confirm-fencing charlie --powered-off") <= {"app1"}
    assert lab.where("app1") in ("alpha", "bravo")
    assert ended(before, running_guests(lab)) == {"app1"}


def test_the_fencing_of_a_node_that_answers_is_not_confirmed(settled_lab: Lab, run: Run) -> None:
    lab = settled_lab
    lab.break_fencing()
    lab.run("charlie", "sh", "-c", "kill -9 $(cat /run/corosync.pid)")
    failed = "fence_history/fence_event[@status='failed']"
    lab.wait(lambda: lab.crm_mon().find(failed) is not None, PATIENCE_S, "the fencing fails")
    with pytest.raises(AssertionError, match="it is responding and is running app1"):
        run("confirm-fencing charlie --powered-off")


def test_guest_moved_by_hand_gets_no_second_instance(settled_lab: Lab, run: Run) -> None:
    lab = settled_lab
    before = running_guests(lab)
    run("maintenance cluster")
    lab.run("alpha", "virsh", "migrate", "--live", "--unsafe", "web2", "qemu+tcp://bravo/system")
    with pytest.raises(
        AssertionError, match="web2 is running on bravo, but Pacemaker reports it on alpha"
    ):
        run("maintenance cluster --end")
    run("refresh web2")
    run("maintenance cluster --end")
    assert not ended(before, running_guests(lab))
    lab.wait_for_vm("web2", "bravo")  # its first monitor may be pending


SLOW_STORAGE = """<resources><clone id="slow-clone">
<primitive id="slow" class="ocf" provider="heartbeat" type="Delay"><instance_attributes id="slow-a">
<nvpair id="slow-start" name="startdelay" value="0"/>
<nvpair id="slow-monitor" name="mondelay" value="0"/>
<nvpair id="slow-stop" name="stopdelay" value="12"/>
</instance_attributes><operations>
<op id="slow-stop-0" name="stop" interval="0" timeout="60s" record-pending="false"/>
</operations></primitive></clone></resources>"""
SCRATCH = """<domain type='qemu'><name>scratch</name><memory unit='MiB'>16</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os>
<devices><emulator>/opt/lab/qemu-system-x86_64</emulator></devices></domain>"""


def test_a_node_is_not_empty_while_its_storage_stops(settled_lab: Lab, run: Run) -> None:
    run("stop app1")
    modify(settled_lab, SLOW_STORAGE)
    active = ".//resource[@id='slow']/node[@name='charlie']"
    settled_lab.wait(lambda: settled_lab.crm_mon().findall(active), PATIENCE_S, "the storage runs")
    run("evacuate charlie")
    assert not settled_lab.crm_mon().findall(active)


def test_a_node_is_not_empty_with_a_domain_of_its_own(settled_lab: Lab, run: Run) -> None:
    settled_lab.run("charlie", "virsh", "create", "--paused", "/dev/stdin", stdin=SCRATCH)
    try:
        with pytest.raises(AssertionError, match="scratch is running on charlie"):
            run("evacuate charlie")
    finally:
        settled_lab.run("charlie", "virsh", "destroy", "scratch")
