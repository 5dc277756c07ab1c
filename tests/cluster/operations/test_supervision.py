"""With no option but `--yes`, a migration finishes or its guest stays where it is."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from signal import SIGKILL

import pytest

from lab.pace import dirtying, held, limited_links, slowed
from support.engine.acting import modify
from support.engine.interrupted_command import CommandLine, moves
from support.engine.tally import Cause
from support.waiting import PATIENCE_S

VM, SOURCE, TARGET = "web2", "alpha", "bravo"
MIGRATE, EVACUATE = ("migrate", VM, TARGET, "--yes"), ("evacuate", SOURCE, "--yes")
BEFORE_THE_MOVE = f"before {moves(VM)}"
BUDGET_MS = 500
NAMESAKE = (
    f"<domain type='qemu'><name>{VM}</name><memory>65536</memory><os><type>hvm</type></os></domain>"
)

both_commands = pytest.mark.parametrize("words", [MIGRATE, EVACUATE], ids=lambda words: words[0])


@pytest.fixture
def vmferry(settled_lab, tmp_path):
    for node in settled_lab.nodes:  # a new libvirtd is slow until it knows its QEMU
        settled_lab.run(node, "virsh", "capabilities")
    return CommandLine(settled_lab, tmp_path)


def shorten_timeout(lab):
    """As short as vmferry leaves it for this guest while it is idle."""
    [operation] = lab.cib().iterfind(f".//primitive[@id='{VM}']//op[@name='migrate_to']")
    modify(lab, f'<op id="{operation.get("id")}" timeout="45s"/>')


@contextmanager
def busy_after_the_plan(lab, aftermath):
    """The guest is paused while it is sampled. Yields what lets it run."""
    with dirtying(lab, VM, 40, 60):
        shorten_timeout(lab)
        aftermath.begin()
        lab.run(SOURCE, "virsh", "suspend", VM)
        yield partial(lab.run, SOURCE, "virsh", "resume", VM)


def wait_for_copy(lab):
    job = partial(lab.run, SOURCE, "virsh", "domjobinfo", VM, check=False)
    lab.wait(lambda: "Data processed" in job(), PATIENCE_S, "the copy")


def pauses_ms(result):
    return [int(each.split()[-1]) for each in result.sent if "setmaxdowntime" in each]


def check_arrived(vmferry, aftermath, result):
    [figures] = [
        figures for each in result.documents if (figures := each.get("result")) and each["vm"] == VM
    ]
    assert (
        figures["pause_ms"] > 0 and figures["sent_bytes"] > 50 << 20 and figures["duration_s"] > 1
    )
    assert vmferry.lab.where(VM) == figures["target"] != SOURCE
    assert max(pauses_ms(result), default=0) <= BUDGET_MS
    vmferry.lab.cluster.ask("crm_standby", "--node", SOURCE, "--delete")
    check_nothing_is_left(vmferry, aftermath)


def check_stayed(vmferry, aftermath):
    assert vmferry.lab.where(VM) == SOURCE
    check_nothing_is_left(vmferry, aftermath)


def check_nothing_is_left(vmferry, aftermath):
    aftermath.check()
    assert not list(vmferry.home.glob("**/acts/*.jsonl")), "the journal was left open"


@pytest.mark.variant
@both_commands
def test_an_idle_guest_without_a_timeout_of_its_own(vmferry, aftermath, words):
    path = f"//primitive[@id='{VM}']//op[starts-with(@name, 'migrate_')]"
    vmferry.lab.cluster.ask("cibadmin", "--delete-all", "--force", "--xpath", path)
    aftermath.begin()
    with slowed(vmferry.lab, VM):  # for longer than Pacemaker's 20 s
        result = vmferry.run(*words)
    assert any('timeout="120s"' in each for each in result.sent)
    check_arrived(vmferry, aftermath, result)


@pytest.mark.variant
@both_commands
def test_a_busy_guest(vmferry, aftermath, words):
    with dirtying(vmferry.lab, VM, 36, 40):
        aftermath.begin()
        result = vmferry.run(*words)
        assert any("--unsafe --auto-converge" in each for each in result.sent)
        check_arrived(vmferry, aftermath, result)


@pytest.mark.variant
@both_commands
def test_a_guest_that_cannot_converge(vmferry, aftermath, words):
    with busy_after_the_plan(vmferry.lab, aftermath) as resume:
        result = vmferry.run(*words, "--no-tune", at=BEFORE_THE_MOVE, then=resume, code=1)
        assert max(pauses_ms(result)) == BUDGET_MS
        assert re.search(
            r"of downtime with --max-pause \d+ms", f"{result.said}{result.documents[-1]}"
        )
        check_stayed(vmferry, aftermath)


@pytest.mark.variant
def test_a_guest_that_stalls_migrates_again_with_auto_converge(vmferry, aftermath):
    with busy_after_the_plan(vmferry.lab, aftermath) as resume:
        result = vmferry.run(*MIGRATE, at=BEFORE_THE_MOVE, then=resume)
        assert sum(f"domjobabort {VM}" in each for each in result.sent) == 1
        assert any("--unsafe --auto-converge" in each for each in result.sent)
        check_arrived(vmferry, aftermath, result)


@pytest.mark.variant
def test_guests_that_starve_each_other_leave_one_by_one(vmferry, aftermath):
    """Their speed limits promise room for both, which the link does not have."""
    lab = vmferry.lab
    with dirtying(lab, "web1", 6.5, 96), dirtying(lab, VM, 6.5, 96):
        aftermath.begin()
        with limited_links(lab, 100):
            result = vmferry.run(*EVACUATE)
        assert SOURCE not in map(lab.where, ("web1", VM))
        assert not any("setspeed" in each for each in result.sent)
        lab.cluster.ask("crm_standby", "--node", SOURCE, "--delete")
        check_nothing_is_left(vmferry, aftermath)


@pytest.mark.variant
@both_commands
def test_a_line_that_slows_down(vmferry, aftermath, words):
    shorten_timeout(vmferry.lab)
    aftermath.begin()
    with held(vmferry.lab, VM):
        result = vmferry.run(*words, code=1)
    assert any(f"domjobabort {VM}" in each for each in result.sent)
    check_stayed(vmferry, aftermath)


@pytest.mark.parametrize(
    "words",
    [
        MIGRATE,
        pytest.param(EVACUATE, marks=pytest.mark.variant),
        pytest.param(("ban", VM, SOURCE, "--yes"), marks=pytest.mark.variant),
    ],
    ids=lambda words: words[0],
)
def test_a_target_that_refuses(vmferry, aftermath, words):
    lab, targets = vmferry.lab, ("bravo", "charlie")

    def take_its_name():
        for node in targets:
            lab.run(node, "virsh", "define", "/dev/stdin", stdin=NAMESAKE)

    try:
        vmferry.run(*words, at=f"{BEFORE_THE_MOVE}|--ban", then=take_its_name, code=1)
    finally:
        for node in targets:
            lab.run(node, "virsh", "undefine", VM, check=False)
    check_stayed(vmferry, aftermath)


@pytest.mark.variant
@both_commands
def test_vmferry_is_killed_before_the_timeout(vmferry, aftermath, words):
    lab = vmferry.lab
    with busy_after_the_plan(lab, aftermath) as resume:
        # libvirt resumes no guest once its copy has begun.
        steered = f"after setmaxdowntime {VM}"
        vmferry.run(*words, at=BEFORE_THE_MOVE, then=resume, killed_at=steered, code=-SIGKILL)
        lab.wait(lab.cluster.failures, PATIENCE_S, "the timeout")
        vmferry.run("clear", VM, "--yes", code=0)
        check_stayed(vmferry, aftermath)


def is_protected(lab):
    return lab.cib().find(f".//primitive[@id='{VM}']//op//nvpair[@name='on-fail']") is not None


@pytest.mark.variant
@pytest.mark.parametrize(
    ("victim", "rebooted"), [(SOURCE, ("web1", VM)), (TARGET, ("db1", "mail1")), (VM, (VM,))]
)
def test_no_guest_stays_down_after_a_death_in_mid_copy(vmferry, aftermath, victim, rebooted):
    lab = vmferry.lab

    def die():
        wait_for_copy(lab)
        assert is_protected(lab)
        if victim == VM:
            lab.run(SOURCE, "virsh", "destroy", VM)
        else:
            lab.kill(victim)

    with held(lab, VM), ThreadPoolExecutor() as beside:
        death = beside.submit(die)
        vmferry.run(*MIGRATE, code=1)
        death.result()
    lab.wait_guests()
    if victim != VM:
        lab.start(victim)
        lab.wait_online()
    for vm in rebooted:
        aftermath.expect_reboot(vm, Cause.POWER)
    check_nothing_is_left(vmferry, aftermath)
