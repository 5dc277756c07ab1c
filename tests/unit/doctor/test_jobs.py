"""Snapshots and libvirt jobs that block a migration. The answers are those of libvirt 9.0."""

from __future__ import annotations

import pytest

from backends.doctor.checks.guest import jobs
from backends.doctor.checks.guest.jobs import NAME
from backends.model.findings import Finding, ProbeResult, State
from backends.model.impact import Effect
from support.doctor.cases import lines, make

IDLE = "Job type:         None        \n"
BACKUP = """\
Job type:         Unbounded   
Operation:        Backup      
Time elapsed:     539          ms
"""  # noqa: W291


def told(
    external: str = "", internal: str = "", job: str = IDLE, block: str = "", name: str = "web1"
) -> str:
    disks = f"#disks {name}\n vda   /img/web1.qcow2\n"
    return (
        f"\n#external {name}\n{external}\n#internal {name}\n{internal}\n#job {name}\n{job}\n{disks}"
        f"\n#block {name}\n{block}"
    )


def judged(answer: str | ProbeResult) -> list[Finding]:
    return list(jobs.judge(make({"alpha": {NAME: answer}, "bravo": {}})))


def test_a_guest_that_is_left_alone_may_go() -> None:
    (finding,) = judged(told())
    assert (finding.state, finding.vm) == (State.OK, "web1")


@pytest.mark.parametrize(
    ("answer", "check", "seen"),
    [
        (told(external="nightly\n"), "snapshots", "a snapshot (nightly)"),
        (told(external="a\nb\n", internal="c d\n"), "snapshots", "3 snapshots (a, b, c d)"),
        (told(job=BACKUP), "jobs", "backup"),
        (told(block=" type=Block Copy\n bandwidth=0\n cur=5\n end=9\n"), "jobs", "block copy"),
        (told(job=BACKUP, block=" type=Backup\n"), "jobs", "backup"),
    ],
)
def test_what_libvirt_refuses_to_migrate(answer: str, check: str, seen: str) -> None:
    (finding,) = judged(answer)
    assert (finding.check, finding.state, finding.vm) == (check, State.WRONG, "web1")
    assert finding.effect is Effect.SENDING_FAILS and seen in finding.seen


def test_a_migration_is_no_job_in_its_own_way() -> None:
    job = BACKUP.replace("Backup  ", "Outgoing migration")
    assert [finding.state for finding in judged(told(job=job))] == [State.OK]


def test_the_fix_for_an_external_snapshot_writes_to_no_image() -> None:
    """The overlay may have been merged already, and the image below it may be a shared base."""
    (finding,) = judged(told(external="nightly\nbefore update\n"))
    assert "the snapshot is lost" in lines(finding)[0]
    assert [line for line in lines(finding) if not line.startswith("#")] == [
        "virsh -c qemu:///system snapshot-delete web1 nightly --metadata",
        "virsh -c qemu:///system snapshot-delete web1 'before update' --metadata",
        "vmferry fix web1",
    ]


@pytest.mark.parametrize(
    "answer", [ProbeResult(None, told(name="other")), ProbeResult(1, "", "error: no"), ""]
)
def test_what_was_not_answered_is_unknown(answer: ProbeResult | str) -> None:
    assert [(finding.state, finding.vm) for finding in judged(answer)] == [(State.UNKNOWN, "web1")]


def test_what_was_answered_in_time_counts() -> None:
    """A domain that hangs does not hide what was learned of the others before."""
    (finding,) = judged(ProbeResult(None, told(external="nightly\n")))
    assert finding.check == "snapshots"


def test_a_migration_job_unknown_to_pacemaker_has_to_be_aborted() -> None:
    job = BACKUP.replace("Backup  ", "Outgoing migration").replace("539", "190539")
    (finding,) = judged(told(job=job))
    assert finding.effect is Effect.SENDING_FAILS and "domjobabort web1" in lines(finding)[0]
