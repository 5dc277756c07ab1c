"""A script on a node leaves no temporary directory, whenever a signal ends it."""

import os
import subprocess

import pytest

from backends.model.shell import TEMPORARY_DIRECTORY


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize(
    "steps",
    ["{kill}; {make}; {tell}", "{make}; {kill}; {tell}", "{make}; {tell}; {kill}"],
    ids=["before it is made", "before its name is told", "after that"],
)
def test_a_signal_while_the_directory_is_made_leaves_nothing(tmp_path, shell, steps):
    made, mktemp = tmp_path / "made", tmp_path / "mktemp"
    words = steps.format(kill="kill -s TERM 0", make=f"mkdir {made}", tell=f"echo {made}")
    mktemp.write_text(f"#!/bin/sh\n{words}\n")
    mktemp.chmod(0o755)
    ended = subprocess.run(
        [shell, "-c", f"{TEMPORARY_DIRECTORY}\necho went on"],
        env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
        capture_output=True,
        start_new_session=True,  # the signal goes to this process group only
        check=False,
    )
    assert ended.returncode and not ended.stdout
    assert not made.exists()
