"""ACCEL of the lab. No test here opens this machine's KVM."""

import os
import subprocess
import sys
from xml.etree import ElementTree

import pytest

from lab import VMS, LabError, accelerator, cache
from lab.cib import domain_xml
from lab.releases import HOST, Root
from support.paths import TESTS

pytestmark = pytest.mark.root

NEW_DEV = "mount -t tmpfs dev /dev; mknod -m 666 /dev/null c 1 3; mknod /dev/urandom c 1 9"
BROKEN = {
    "missing": ("true", "No such file", "load kvm_intel or kvm_amd"),
    "no driver": ("mknod /dev/kvm c 0 0", "No such device", "load kvm_intel or kvm_amd"),
    "forbidden": (
        "mknod /dev/kvm c 1 3; mount -o bind,nodev /dev/kvm /dev/kvm",
        "Permission denied",
        "--device /dev/kvm",
    ),
    "runs no guest": ("mknod /dev/kvm c 1 3", "cannot run a guest: QEMU says", "dmesg"),
}


def run_without_kvm(words, name="kvm", set_up="true"):
    """Run Python in a mount namespace whose /dev has only what `set_up` puts there."""
    script = f'set -e; {NEW_DEV}; {set_up}; exec "$@"'
    return subprocess.run(
        ["unshare", "--mount", "sh", "-c", script, "sh", sys.executable, *words],
        env={**os.environ, "PYTHONPATH": str(TESTS), accelerator.VARIABLE: name},
        capture_output=True,
        text=True,
    )


@pytest.mark.parametrize(("set_up", "reason", "advice"), BROKEN.values(), ids=BROKEN)
def test_no_lab_is_built_where_kvm_does_not_work(set_up, reason, advice, tmp_path):
    done = run_without_kvm(("-m", "lab", f"--base={tmp_path}/lab", "board"), set_up=set_up)
    what, what_to_do = done.stderr.splitlines()
    assert done.returncode == 1
    assert "/dev/kvm" in what and reason in what
    assert advice in what_to_do and "leave out ACCEL=kvm" in what_to_do
    assert not (tmp_path / "lab").exists()


@pytest.mark.parametrize(("name", "said"), [("kvm", "KVM is not available"), ("KVM", "ACCEL=kvm")])
def test_a_suite_ends_before_its_first_test(name, said):
    words = ("-m", "pytest", "--prepare", "--collect-only", str(TESTS / "cluster/test_lab.py"))
    done = run_without_kvm(words, name)
    assert done.returncode == 1
    assert said in done.stderr and "test_" not in done.stdout


def test_the_trial_passes_a_guest_that_runs():
    cache.prepare()
    assert accelerator.try_guest(accelerator.TCG) is None


@pytest.mark.parametrize(
    ("script", "failure"),
    [
        ("echo 'q: warning: no svm\nKVM internal error\nEAX=0' >&2", 'says "KVM internal error"'),
        ("exec sleep 1000", "it has not booted within 0 s"),
        ("exit 0", "QEMU has ended with exit code 0"),
    ],
)
def test_the_trial_says_why_a_guest_has_not_run(script, failure, tmp_path, monkeypatch):
    qemu = tmp_path / "qemu"
    qemu.write_text(f"#!/bin/sh\n{script}\n")
    qemu.chmod(0o755)
    monkeypatch.setattr(cache, "EMULATOR", str(qemu))
    if "sleep" in script:
        monkeypatch.setattr(accelerator, "TRIAL_S", 0)
    assert failure in accelerator.try_guest(accelerator.TCG)


def describe_guest():
    domain = ElementTree.fromstring(domain_xml(VMS[0]))
    return domain.get("type"), domain.findtext("devices/emulator")


def test_guests_are_emulated_by_default(monkeypatch):
    monkeypatch.delenv(accelerator.VARIABLE, raising=False)
    assert describe_guest() == ("qemu", "/opt/lab/qemu-system-x86_64")


def test_a_lab_keeps_its_accelerator_and_its_own_capabilities(tmp_path, monkeypatch):
    root = Root(HOST, tmp_path)
    monkeypatch.setenv(accelerator.VARIABLE, "kvm")
    with pytest.raises(LabError, match="a lab with ACCEL=tcg is up"):
        accelerator.follow(tmp_path)
    accelerator.store(tmp_path)
    monkeypatch.setenv(accelerator.VARIABLE, "")
    emulated = root.capabilities
    accelerator.follow(tmp_path)
    assert describe_guest() == ("kvm", "/usr/bin/qemu-system-x86_64")
    assert root.capabilities != emulated
