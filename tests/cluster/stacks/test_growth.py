"""`check` can run for months: nothing that it adds to a node grows without limit.

VMFERRY_CHECK_RUNS sets the number of runs, and `pytest -s` shows the figures.
"""

import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatch
from math import ceil

import pytest

from backends.aio.limits import MOST_SLOWNESS, stretch
from lab.stacks import STACKS
from support.paths import PROGRAM
from support.stacks.footprint import list_rotated_logs, measure, report

pytestmark = pytest.mark.stacks(*STACKS)

LOGINS = ("root", "sudo", "on a node")
ROUNDS = ceil(int(os.environ.get("VMFERRY_CHECK_RUNS", "30")) / len(LOGINS))
"""Each round has one run for each login. So whatever a run leaves is there at least this often."""
REST_S = 30
SUDO_LOG = "/var/log/sudo.log"
MORE_LOGS = f"""
echo 'Defaults logfile={SUDO_LOG}' >/etc/sudoers.d/logfile
cat >>/etc/ceph/ceph.conf <<'X'
[client]
log file = /var/log/ceph/qemu-guest-$pid.log
admin socket = /run/ceph/$cluster-$type.$id.$pid.$cctid.asok
X
"""
"""What the CIS benchmarks ask of sudo, and what hypervisors often set for Ceph's clients."""
BOUNDED_ELSEWHERE = (
    "/var/log/sshd.log",  # The lab's stand-in for the journal.
    "/var/lib/ceph/mon/*/store.db/*",  # It grows at rest too, until the monitor compacts it.
    "/var/lib/pacemaker/pengine/*",  # Pacemaker's recheck writes one at rest too, and rotates them.
)


def check(site, login):
    words = ("check", "--timeout=300")
    commands = {
        "root": site.command(*words),
        "sudo": site.command(*words, "--user=ops", "--sudo"),
        "on a node": site.lab.members["alpha"].command(
            "env", "HOME=/root", "PATH=/usr/local/bin:/usr/bin", PROGRAM, *words
        ),
    }
    done = subprocess.run(commands[login], env=site.environment, capture_output=True, text=True)
    sys.stderr.write(f"{login}: {done.stdout}{done.stderr}")
    return done.stdout


def run_rounds(site, count):
    with ThreadPoolExecutor(len(LOGINS)) as pool:
        return list(pool.map(lambda login: check(site, login), LOGINS * count))


def measure_nodes(site):
    """Measure twice, to leave out what is only passing: Pacemaker's monitors, and the last tick of
    a probe script, whose `sleep` takes a second for each step of the node's slowness."""
    first = {name: measure(node) for name, node in site.lab.members.items()}
    time.sleep(stretch(MOST_SLOWNESS))
    return {name: first[name] & measure(node) for name, node in site.lab.members.items()}


@pytest.fixture(scope="module")
def growth(site):
    """Return what has grown on each node during the runs."""
    for node in site.lab.nodes:
        site.sh(node, MORE_LOGS)
    run_rounds(site, 1)  # The first run creates logs, and fills the daemons' caches.
    warm = measure_nodes(site)
    time.sleep(REST_S)
    before, began = measure_nodes(site), time.monotonic()
    report(f"in {REST_S} s at rest", warm, before)

    lines = run_rounds(site, ROUNDS // 2)
    report(f"in {len(lines)} runs, {time.monotonic() - began:.0f} s", before, measure_nodes(site))
    lines += run_rounds(site, ROUNDS - ROUNDS // 2)
    after = measure_nodes(site)
    report(f"in {len(lines)} runs, {time.monotonic() - began:.0f} s", before, after)

    unfinished = [
        line for line in lines if "vms_running" not in line or "cannot tell which" in line
    ]
    assert not unfinished
    return {node: after[node] - before[node] for node in before}


@pytest.mark.parametrize("kind", ["files", "processes", "threads", "descriptors"])
def test_nothing_is_left_by_each_run(growth, kind):
    for node, grown in growth.items():
        assert not [name for name, more in getattr(grown, kind).items() if more >= ROUNDS], node


def test_the_cib_does_not_grow(growth):
    for node, grown in growth.items():
        assert not grown.cib, node


def test_logrotate_covers_each_file_that_grows_except_the_log_of_sudo(site, growth):
    for node, grown in growth.items():
        paths = set(grown.file_bytes) - list_rotated_logs(site.lab.members[node])
        bounded = {path for path in paths if any(fnmatch(path, each) for each in BOUNDED_ELSEWHERE)}
        assert paths - bounded == {SUDO_LOG}, node


def test_sudo_logs_no_more_than_the_monitoring_guide_says(growth):
    for node, grown in growth.items():
        assert grown.file_bytes[SUDO_LOG] / ROUNDS < 12_000, node


def test_the_tools_of_gluster_hardly_log(growth):
    for node, grown in growth.items():
        assert grown.file_bytes["/var/log/glusterfs/cli.log"] == 0, node
        assert grown.file_bytes["/var/log/glusterfs/glfsheal-gv.log"] / ROUNDS < 1000, node
