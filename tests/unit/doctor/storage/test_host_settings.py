"""Settings of a host that keep QEMU from its disks, or would mount a file system twice."""

from __future__ import annotations

import os
import shutil
import subprocess

import pytest

from backends.doctor.advice import in_words
from backends.doctor.checks.storage import fstab, selinux
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.resources import Resource
from backends.doctor.text import first_step
from backends.model.findings import Finding, ProbeResult, Report, State, Topic
from backends.model.impact import MIGRATION_FAILS
from backends.model.replace import replace
from backends.pacemaker.cib.dependencies import Dependencies
from support.storage.cases import NODES, brief, context, disk, place, places

FILE = "/srv/web.img"


def settings(enforce=1, **booleans):
    lines = [f"/sys/fs/selinux/booleans/{name}:{on} {on}" for name, on in booleans.items()]
    return "\n".join((f"/sys/fs/selinux/enforce:{enforce}", *lines))


def confined(answer, node="bravo", fstype="nfs4", options="rw", model="selinux"):
    file = place(FILE, mount=("nas:/vm", fstype, "/srv"), options=options)
    outputs = {each: {PLACES: places(each, file)} for each in NODES}
    host = f"<capabilities><host><secmodel><model>{model}</model></secmodel></host></capabilities>"
    outputs[node] |= {"capabilities": host, "selinux": answer}
    return context(outputs, disk(FILE))


@pytest.mark.parametrize(
    ("fstype", "boolean"),
    [("nfs4", "virt_use_nfs"), ("cifs", "virt_use_samba"), ("fuse.glusterfs", "virt_use_fusefs")],
)
def test_a_boolean_that_is_off_keeps_guests_from_that_node(fstype, boolean):
    (finding,) = selinux.judge(confined(settings(**{boolean: 0}), fstype=fstype))
    assert finding.hinders and finding.affects("web", "alpha", "bravo")
    assert not finding.affects("web", "bravo", "alpha")
    assert finding.fixes[0].lines == (f"setsebool -P {boolean} on",)


@pytest.mark.parametrize(
    "case",
    [
        confined(settings(virt_use_nfs=1)),
        confined(settings(0, virt_use_nfs=0)),
        confined(settings(virt_use_nfs=0), fstype="gfs2"),
        confined(settings(virt_use_nfs=0), options="rw,seclabel"),
        confined(settings(virt_use_nfs=0), options='rw,context="u:r:svirt_image_t:s0"'),
        confined(settings(virt_use_nfs=0), model="apparmor"),
    ],
)
def test_selinux_is_no_obstacle_otherwise(case):
    assert not [*selinux.judge(case)]


@pytest.mark.parametrize("answer", [ProbeResult(), ProbeResult(2, "", "denied"), settings()])
def test_a_boolean_that_was_not_read_is_unknown(answer):
    assert brief(selinux.judge(confined(answer))) == {(State.UNKNOWN, "bravo", None)}


def test_a_guest_that_runs_there_makes_it_a_warning():
    (finding,) = selinux.judge(confined(settings(virt_use_nfs=0), "alpha"))
    assert finding.state is State.WARNING and not finding.hinders


def with_filesystem(answer=None, device="/dev/sdb", fstype="ext4", clone=None):
    given = {"device": device, "directory": "/srv/vm/", "fstype": fstype}
    resource = Resource("images", "ocf:heartbeat:Filesystem", given, clone=clone)
    outputs = {"alpha": {"fstab images": ProbeResult(1)}, "bravo": {"fstab images": answer}}
    return context(outputs if answer is not None else {}, others=[resource])


def search(tmp_path, probe, entry):
    (tmp_path / "fstab").write_text(f"/dev/root / ext4 defaults 0 1\n{entry} 0 0\n")
    env = {**os.environ, "LIBMOUNT_FSTAB": str(tmp_path / "fstab")}
    done = subprocess.run(
        ["sh", "-c", probe.script], env=env, capture_output=True, text=True, check=False
    )
    return ProbeResult(done.returncode, done.stdout, done.stderr)


@pytest.mark.skipif(not shutil.which("findmnt"), reason="needs findmnt")
@pytest.mark.parametrize(
    ("device", "entry", "is_found"),
    [
        ("/dev/sdx", "/dev/sdx /mnt ext4 defaults", True),
        ("/dev/sdx", "UUID=12ab /srv/vm ext4 _netdev,nofail", True),
        ("-U 12ab", "UUID=12ab /mnt ext4 defaults", True),
        ("UUID=12ab", "UUID=12ab /mnt ext4 defaults", True),
        ("-L shop", "LABEL=shop /mnt ext4 defaults", True),
        ("/dev/sdx", "/dev/sdx /srv/vm ext4 _netdev,noauto", False),
        ("/dev/sdx", "#/dev/sdx /srv/vm ext4 defaults", False),
        ("/dev/sdx", "/dev/sdx1 /srv ext4 defaults", False),
    ],
)
def test_a_node_must_not_boot_if_fstab_mounts_what_pacemaker_does(
    tmp_path, device, entry, is_found
):
    (probe,) = fstab.probes(with_filesystem(device=device), "bravo")
    answer = search(tmp_path, probe, entry)
    report = Report(tuple(fstab.judge(with_filesystem(answer, device))))
    assert len(report.findings) == len([*fstab.find_objections("bravo", report)]) == is_found
    assert not [*fstab.find_objections("alpha", report)]


@pytest.mark.skipif(not shutil.which("findmnt"), reason="needs findmnt")
@pytest.mark.parametrize("banned", ["images", "address"], ids=["itself", "what it follows"])
@pytest.mark.parametrize(
    ("device", "entry", "is_found"),
    [
        ("/dev/sdx1", "/dev/sdx1 /backup ext4 defaults", False),
        ("/dev/nvme9n1p1", "/dev/nvme9n1p1 /srv/vm ext4 defaults", False),
        ("UUID=12ab", "UUID=34cd /srv/vm ext4 defaults", False),
        ("UUID=12ab", "UUID=12ab /backup ext4 defaults", True),
        ("-L shop", "LABEL=shop /backup ext4 defaults", True),
        ("/dev/disk/by-id/wwn-0x6001", "/dev/disk/by-id/wwn-0x6001 /mnt ext4 defaults", True),
        ("/dev/mapper/shop", "/dev/mapper/shop /mnt ext4 defaults", True),
        ("/dev/sdvg/shop", "/dev/sdvg/shop /mnt ext4 defaults", True),
        ("/dev/drbd9", "/dev/drbd9 /mnt ext4 defaults", True),
    ],
)
def test_on_a_banned_node_only_a_name_counts_that_is_the_same_everywhere(
    tmp_path, banned, device, entry, is_found
):
    def ban(answer=None):
        made = with_filesystem(answer, device)
        follows = Dependencies(colocations={"images": {"address": False}})
        barred = {banned: frozenset({"bravo"})}
        changed = replace(made.configuration, barred=barred, dependencies=follows)
        return replace(made, configuration=changed)

    answers = [search(tmp_path, probe, entry) for probe in fstab.probes(ban(), "bravo")]
    findings = fstab.judge(ban(next(iter(answers), ProbeResult())))
    assert [each.node for each in findings] == (["bravo"] if is_found else [])


@pytest.mark.parametrize(
    "given", [{"clone": "c"}, {"fstype": "gfs2"}, {"device": "nas:/vm", "fstype": "nfs"}]
)
def test_fstab_may_mount_what_several_nodes_can_share(given):
    assert not [*fstab.probes(with_filesystem(**given), "bravo")]


def test_drbd_in_fstab_is_only_a_warning():
    (finding,) = fstab.judge(with_filesystem("/dev/drbd0 /srv/vm\n", "/dev/drbd0"))
    assert finding.state is State.WARNING and finding.at_boot


@pytest.mark.parametrize("answer", [ProbeResult(), ProbeResult(127), ProbeResult(1, "", "denied")])
def test_an_fstab_that_was_not_read_is_unknown(answer):
    assert brief(fstab.judge(with_filesystem(answer))) == {(State.UNKNOWN, "bravo", None)}


def test_a_sentence_about_a_vm_gets_no_label():
    seen = "it has 2 snapshots (a, b)"
    finding = Finding(
        Topic.STORAGE,
        "snapshots",
        State.WRONG,
        seen,
        vm="erp",
        impact=MIGRATION_FAILS,
        trait="has 2 snapshots (a, b)",
    )
    assert in_words(finding) == seen
    assert first_step([finding]) == "fix first: erp has 2 snapshots (a, b)"
