"""All probes of a node in one script: each gives its own answer, whatever the others do."""

from __future__ import annotations

import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.clusters.ssh.local import LocalHost
from backends.command_log import CommandLog
from backends.doctor import script as one_round
from backends.doctor.checks.storage.mounts import list_hung_mounts
from backends.model.findings import Probe, ProbeResult
from support.waiting import until

SHELLS = [("sh", "-s"), ("bash", "--posix", "-s")]
"""The `sh` of Debian, and that of Red Hat and SUSE."""


@pytest.fixture
async def host() -> AsyncIterator[LocalHost]:
    host = LocalHost("here", CommandLog())
    yield host
    await host.close()


async def ask(
    host: LocalHost, *probes: Probe, shell: tuple[str, ...] = one_round.COMMAND
) -> dict[str, ProbeResult]:
    answer = await host.run(shell, stdin=one_round.script(probes), timeout_s=30)
    return one_round.parse(answer.stdout, probes)


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
async def test_each_probe_has_its_own_output_and_exit_status(
    host: LocalHost, shell: tuple[str, ...]
) -> None:
    outputs = await ask(
        host,
        Probe("both", "echo out; echo err >&2; exit 3"),
        Probe("like a header", "printf '0 \\n 3 total\\nabc'"),
        Probe("bytes", "printf '\\377\\000x'"),
        Probe.of("quoted", "printf", "%s", "it's $HOME; `id`"),
        Probe("no such", "no-such-command"),
        Probe("silent", "true"),
        shell=shell,
    )
    assert outputs["both"] == ProbeResult(3, "out\n", "err\n")
    assert outputs["like a header"].stdout == "0 \n 3 total\nabc"
    assert outputs["bytes"].stdout == "\ufffd\0x"
    assert outputs["quoted"].stdout == "it's $HOME; `id`"
    assert outputs["no such"].missing
    assert outputs["silent"] == ProbeResult(0)


async def test_a_probe_that_hangs_is_alone_without_an_answer(host: LocalHost) -> None:
    stopped = "p=$PPID; (sleep 45; kill -s CONT $p) & kill -s STOP $p"
    outputs = await ask(
        host,
        Probe("before", "echo 1"),
        Probe("hangs", "sleep 600", limit_s=1),
        Probe("hears no signal", "trap '' TERM; sleep 600 & wait; sleep 600", limit_s=1),
        # As a process that waits for a dead disk: nothing ends it, nor who waits for it.
        Probe("beyond reach", f"{stopped}; sleep 60", limit_s=1),
        Probe("after", "echo 2"),
    )
    assert outputs["before"].stdout == "1\n" and outputs["after"].stdout == "2\n"
    for name in ("hangs", "hears no signal", "beyond reach"):
        assert not outputs[name].answered, name


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
async def test_a_tool_can_append_to_a_large_log_of_its_own(host, shell, tmp_path):
    (tmp_path / "log").write_bytes(bytes(3 * one_round.MOST_BYTES))
    outputs = await ask(host, Probe("tool", f"echo >>{tmp_path}/log && echo healed"), shell=shell)
    assert outputs["tool"] == ProbeResult(0, "healed\n")


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
async def test_a_login_with_a_limit_on_file_sizes_gets_its_answers(host, shell):
    limited = ("prlimit", "--fsize=1000000", "setpriv", "--bounding-set=-sys_resource", *shell)
    outputs = await ask(host, Probe("one", "echo 1"), shell=limited)
    assert outputs["one"] == ProbeResult(0, "1\n")


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
async def test_endless_output_is_cut_off(host, shell):
    outputs = await ask(
        host, Probe("yes", "yes", limit_s=2), Probe("other", "echo there"), shell=shell
    )
    assert len(outputs["yes"].stdout) == one_round.MOST_BYTES
    assert not outputs["yes"].ok
    assert outputs["other"].stdout == "there\n"


async def test_a_probe_reads_nothing_and_the_language_is_plain(host: LocalHost) -> None:
    outputs = await ask(host, Probe("stdin", "cat"), Probe("language", 'echo "$LC_ALL"'))
    assert outputs["stdin"] == ProbeResult(0)
    assert outputs["language"].stdout == "C\n"


async def test_no_file_is_left_behind(host: LocalHost) -> None:
    before = own_directories()
    await ask(host, Probe("one", "echo 1"), Probe("hangs", "sleep 600", limit_s=1))
    since = own_directories() - before
    # Those of others, who ask this machine at the same time, go when they are answered.
    await until(lambda: not since & own_directories(), "nothing of it is left")


def own_directories() -> set[Path]:
    return set(Path("/dev/shm").glob("vmferry.*"))


async def test_hundreds_of_probes_fit(host: LocalHost) -> None:
    probes = [Probe(f"n{n}", f"echo {n} {'x' * 500}", limit_s=20) for n in range(300)]
    outputs = await ask(host, *probes)
    assert [outputs[f"n{n}"].stdout.split()[0] for n in range(300)] == [str(n) for n in range(300)]


@given(st.binary(max_size=200), st.integers(0, 300))
def test_an_answer_that_is_cut_off_or_damaged_yields_what_is_whole(
    damage: bytes, length: int
) -> None:
    probes = [Probe("a", ""), Probe("b", "")]
    whole = b"0 7 \n2 0.out\n1 0.err\n0 1.out\n3 1.err\n6 total\nokxerr"
    outputs = one_round.parse(whole[:length] + damage, probes)
    if length >= len(whole) - 3:
        assert outputs["a"] == ProbeResult(0, "ok", "x")
    assert set(outputs) <= {"a", "b"}


async def test_on_a_slow_node_probes_take_turns_and_get_more_time(
    host: LocalHost, tmp_path: Path
) -> None:
    count = f"cd {tmp_path}; touch $$; ls | wc -l; sleep 1.2; rm $$"
    probes = [Probe(str(n), count, limit_s=1) for n in range(8)]
    one_cpu = ("env", "OMP_NUM_THREADS=1", *one_round.COMMAND)
    answer = await host.run(one_cpu, stdin=one_round.script(probes, 30), timeout_s=60)
    outputs = one_round.parse(answer.stdout, probes).values()
    assert [output.ok and int(output.stdout) <= 4 for output in outputs] == [True] * 8


async def test_a_node_that_nobody_has_timed_yet_finds_itself_slow(host, tmp_path):
    (tmp_path / "nproc").write_text("#!/bin/sh\nsleep 0.2; echo 1")
    (tmp_path / "nproc").chmod(0o755)
    slow = ("env", f"PATH={tmp_path}:/usr/bin:/bin", *one_round.COMMAND)
    outputs = await ask(host, Probe("late", "sleep 2; echo here", limit_s=1), shell=slow)
    assert outputs["late"] == ProbeResult(0, "here\n")


async def test_a_probe_is_skipped_while_its_last_run_has_left_a_process(host, tmp_path):
    """A child that ignores SIGTERM outlives timeout(1), like one that waits for a dead disk."""
    pids, cured = tmp_path / "pids", tmp_path / "cured"
    child = f"sh -c 'trap \"\" TERM; echo $$ >>{pids}; exec sleep 600'"
    probe = Probe("stuck", f"[ -e {cured} ] || {child}; true", limit_s=1)
    try:
        await ask(host, probe)
        outputs = await ask(host, probe, Probe("other", "true"))
        (pid,) = pids.read_text().split()
        assert outputs["stuck"].is_skipped and f"process {pid} " in outputs["stuck"].said
        assert outputs["other"].ok
    finally:
        for pid in pids.read_text().split():
            os.kill(int(pid), signal.SIGKILL)
    cured.touch()
    await until(lambda: not Path(f"/proc/{pid}/fd/0").is_symlink(), "the process has ended")
    assert (await ask(host, probe))["stuck"].ok


async def test_only_the_probes_that_name_a_hung_mount_are_skipped(host, tmp_path):
    (tmp_path / "mountinfo").write_text(
        "31 1 0:91 / /vm\\040disks rw shared:1 - nfs4 nas:/a rw,hard\n"
        "32 1 0:92 / /good rw - nfs4 nas:/b rw\n"
        "33 1 0:93 / /backup rw - nfs4 nas:/c rw\n"
        "34 1 8:1 / /vm\\040disks2 rw - ext4 /dev/sda1 rw\n"
    )
    stat = f'echo "$3" >>{tmp_path}/tested; [ "$3" = /good ] || sleep 600'
    (tmp_path / "stat").write_text(f"#!/bin/sh\n{stat}")
    (tmp_path / "stat").chmod(0o755)
    paths = ("/vm disks/web.img", "/good/vm disks/web.img", "/vm disks2/web.img")
    shell = ("env", f"PATH={tmp_path}:/usr/bin:/bin", *one_round.COMMAND)
    probes = [Probe.of(path, "true", path) for path in paths]
    script = one_round.script(probes).replace(b"/proc/self", bytes(tmp_path))
    outputs = one_round.parse((await host.run(shell, stdin=script, timeout_s=30)).stdout, probes)
    assert [outputs[path].ok for path in paths] == [False, True, True]
    assert list_hung_mounts(outputs[paths[0]]) == [("/vm disks", "nfs4", "nas:/a")]
    assert sorted((tmp_path / "tested").read_text().splitlines()) == ["/good", "/vm disks"]


async def test_nothing_is_started_for_a_probe_whose_needs_the_node_lacks(host, tmp_path):
    def touch(name, *needs):
        return Probe(name, f"touch {tmp_path}/{name}", needs=needs)

    outputs = await ask(
        host, touch("lacks", "no-such", "/sys/no-such"), touch("has", "no-such", "/proc/self")
    )
    assert outputs["lacks"].missing and outputs["has"].ok
    assert [each.name for each in tmp_path.iterdir()] == ["has"]


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
async def test_probes_that_hang_in_every_turn_keep_no_other_from_its_answer(host, shell):
    hung = [Probe(f"hung {n}", f"sleep 600; : {n}", limit_s=3) for n in range(6)]
    others = [Probe(str(n), f"sleep 0.{n}; exit {n}") for n in range(9)]
    outputs = await ask(host, *hung, *others, shell=("env", "OMP_NUM_THREADS=1", *shell))
    assert [each.exit_status for each in outputs.values()] == [None] * 6 + [*range(9)]


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
async def test_a_probe_that_ends_at_a_tick_keeps_its_exit_status(host, shell, tmp_path):
    """The ticks come hundreds of times a second, so that many of them meet the end of a probe."""
    (tmp_path / "sleep").write_text("#!/bin/sh\nexec /bin/sleep 0.002")
    (tmp_path / "sleep").chmod(0o755)
    probes = [Probe(str(n), f"exit {n % 100}", limit_s=3600) for n in range(300)]
    outputs = await ask(host, *probes, shell=("env", f"PATH={tmp_path}:/usr/bin:/bin", *shell))
    assert [each.exit_status for each in outputs.values()] == [n % 100 for n in range(300)]
