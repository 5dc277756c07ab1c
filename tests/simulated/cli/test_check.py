"""`vmferry check` keeps the conventions of monitoring plugins."""

import asyncio
import re

import pytest

from backends.model.cluster import Cluster
from backends.model.errors import Unreachable
from support.cli.scene import calm
from support.cli.still_backend import StillBackend
from tui.cli.entry import run_command_line


def test_a_healthy_cluster_is_one_line_with_performance_data(vmferry):
    ended = vmferry("check", on=calm())
    assert (ended.code, ended.err) == (0, "")
    assert re.fullmatch(
        r"OK - \w+: 3 of 3 nodes online, 15 of 16 VMs running \|( \w+=\d+)+\n", ended.out
    )
    assert vmferry.target.read_only and not vmferry.target.may_ask


def test_an_error_is_critical_and_a_name_cannot_break_the_line(vmferry):
    ended = vmferry("check", "--quick", on=StillBackend(Cluster(name="a|b\nc", quorum=False)))
    assert ended.code == 2
    assert re.fullmatch(r"CRITICAL - a/b c: [^|\n]*quorum[^|\n]* \| .* errors=1 .*\n", ended.out)


@pytest.mark.parametrize(
    "words", [["--no-such"], ["-t", "x"], ["-c", "none"], ["--all"], ["--all", "a"], []]
)
def test_what_prevents_a_judgement_is_unknown(vmferry, words):
    ended = vmferry("check", *words, on=StillBackend(error=Unreachable("no route")))
    assert (ended.code, ended.err) == (3, "")
    assert re.fullmatch(r"UNKNOWN - .*\n", ended.out) and "bug" not in ended.out


def test_a_cluster_that_hangs_is_unknown(vmferry):
    backend = StillBackend()
    backend.open = asyncio.Event().wait
    ended = vmferry("check", "-t", "1", "alpha", on=backend)
    assert (ended.code, ended.out) == (3, "UNKNOWN - alpha: no answer within 1 s\n")


def test_all_gives_a_line_for_each_cluster_and_the_worst_code(home, capsys):
    backends = {
        "good": calm(),
        "far": StillBackend(error=Unreachable("no route")),
        "split": StillBackend(Cluster(quorum=False)),
    }
    file = home / "config.toml"
    file.write_text("".join(f'[clusters.{name}]\nhosts = ["a"]\n' for name in backends))
    words = ["check", "--all", "--quick", "--config", str(file)]
    assert run_command_line(words, lambda target: backends[target.name]) == 2
    lines = capsys.readouterr().out.splitlines()
    assert [line.split(":")[0] for line in lines] == [
        "CRITICAL - split",
        "UNKNOWN - far",
        "OK - good",
    ]
    assert "good_nodes=3" in lines[0] and "|" not in "".join(lines[1:])


@pytest.mark.parametrize(
    ("program", "mode", "complaint"),
    [
        ("./page", 0o755, None),
        ("./page", 0o644, "is not executable"),
        ("logger -t x", 0o755, "was not found"),
    ],
)
def test_hooks_are_checked_at_the_start(vmferry, home, program, mode, complaint):
    (home / "page").touch(mode)
    file = home / "config.toml"
    file.write_text(f'[[hooks]]\ncommand = ["{program}"]\n')
    checked = vmferry("check", "--quick", "--config", str(file), on=calm())
    watched = vmferry(
        "watch", "--config", str(file), on=StillBackend(error=Unreachable("no route"))
    )
    if complaint is None:
        assert checked.code == 0 and "hook" not in watched.err
    else:
        assert checked.code == 1 and complaint in checked.out and complaint in watched.err


@pytest.mark.parametrize("words", [["--timeout-factor", "x"], ["--bogus"], ["demo", "--bogus"]])
def test_a_wrong_option_before_the_command_is_unknown_too(vmferry, words):
    ended = vmferry(*words, "check")
    assert (ended.code, ended.err) == (3, "") and ended.out.startswith("UNKNOWN - ")


@pytest.mark.parametrize("words", [["-c", "check", "--bogus"], ["why", "check", "--bogus"]])
def test_a_name_is_not_taken_for_the_command(vmferry, words):
    assert vmferry(*words).code == 2


@pytest.mark.parametrize("size", [0, 3 << 30])
def test_an_extreme_configuration_is_named(vmferry, home, size):
    file = home / "config.toml"
    with file.open("w") as out:
        out.write(f'[clusters.a]\nhosts = ["a"]\ntimeout_factor = {"9" * 5000}\n')
        out.truncate(size or None)
    for words, code in ((["check", "--all"], 3), (["status"], 2)):
        ended = vmferry(*words, "--config", str(file))
        said = ended.out + ended.err
        assert ended.code == code and str(file) in said and "a bug" not in said
