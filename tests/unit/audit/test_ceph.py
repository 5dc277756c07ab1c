"""Ceph is asked about the daemons that run on the node, whatever the node is called."""

import subprocess

import pytest

from backends.audit.replicas import judge_replicas
from backends.doctor.checks.storage import ceph
from backends.doctor.replicas import parse_daemons, replica_probes
from backends.model.findings import ProbeResult

CEPH = """ceph() {
  case $* in
    health) echo "$HEALTH" ;;
    *" metadata stranger") return 2 ;;
    "$BUSY") return 16 ;;
  esac
}
"""
"""Like Ceph, it lets a daemon stop that it does not know."""
MON_DOWN = "HEALTH_WARN 1/3 mons down, quorum a,bravo"


def judge(*processes, busy="", health="HEALTH_OK"):
    def answer(probe):
        env = {"BUSY": busy, "HEALTH": health, "PATH": "/nonexistent"}
        argv = ["/bin/sh", "-c", CEPH + probe.script]
        done = subprocess.run(argv, env=env, capture_output=True, text=True)
        return ProbeResult(done.returncode, done.stdout, done.stderr)

    listed = "".join(f" 9 {each.split()[0]}   /usr/bin/{each}\n" for each in processes)
    daemons = parse_daemons(ProbeResult(0, listed))
    answers = {probe.name: answer(probe) for probe in replica_probes(daemons)}
    return ["wait" if each.passes else "warn" for each in judge_replicas("alpha", daemons, answers)]


@pytest.mark.parametrize(
    ("processes", "question"),
    [
        (["ceph-mon -i a --pid-file /run/ceph/mon.pid"], "mon ok-to-stop a"),
        (["ceph-mon -f --cluster ceph --id a --setuser ceph"], "mon ok-to-stop a"),
        (["ceph-mon -n mon.alpha.example -f"], "mon ok-to-stop alpha.example"),
        (["ceph-mon --id=a;b"], "mon ok-to-stop a;b"),
        (["ceph-mds --name mds.vms.alpha.xkqzfw -f"], "mds ok-to-stop vms.alpha.xkqzfw"),
        (["ceph-osd -n osd.0 -f", "ceph-osd -f --id 7"], "osd ok-to-stop 0 7"),
    ],
)
def test_ceph_is_asked_by_the_ids_of_the_daemons(processes, question):
    assert judge(*processes, busy=question) == ["wait"]
    assert judge(*processes) == []


@pytest.mark.parametrize("options", ["-f", "-i stranger", "--cluster ceph-backup -i a"])
def test_an_unidentified_monitor_is_not_checked(options):
    assert judge(f"ceph-mon {options}") == ["warn"]


def test_only_nodes_with_a_monitor_wait_while_another_is_down():
    assert judge("ceph-mon -i a", health=MON_DOWN) == ["wait"]
    assert judge("ceph-mon -f", health=MON_DOWN) == ["wait"]
    assert judge("ceph-osd -i 0", health=MON_DOWN) == []


def test_a_refusal_through_cephadm_is_quoted_without_its_notes():
    tools = """pgrep() { :; }
    cephadm() { echo Inferring fsid 7 >&2; [ "$1 $2 $3 $4" = "shell -- sh -c" ] && eval "$5"; }
    ceph() { [ "$*" != "osd ok-to-stop 0" ] || { echo Error EBUSY >&2; return 16; }; }
    """
    daemons, answers = {"ceph-osd": ["/usr/bin/ceph-osd -n osd.0 -f"]}, {}
    for probe in replica_probes(daemons):
        script = tools + ceph.KIND.services[0].routes[-1].wrap(probe).script
        done = subprocess.run(["/bin/sh", "-c", script], capture_output=True, text=True)
        answers[probe.name] = ProbeResult(done.returncode, done.stdout, done.stderr)
    [problem] = judge_replicas("alpha", daemons, answers)
    assert problem.text == "Ceph needs alpha: Error EBUSY"


def test_ceph_keeps_the_arguments_of_the_site_and_opens_no_log():
    tool = """CEPH_ARGS=--id=site
    ceph() { printenv CEPH_ARGS >&2; }
    """
    seen = set()
    for probe in replica_probes({"ceph-osd": ["/usr/bin/ceph-osd -i 0"]}):
        done = subprocess.run(
            ["/bin/sh", "-c", tool + probe.script], capture_output=True, text=True
        )
        seen.update(done.stderr.splitlines())
    assert seen == {"--id=site --log-file=/dev/null --admin-socket="}
