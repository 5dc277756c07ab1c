"""No warning of a library appears on an operator's screen."""

import pkgutil
import subprocess
import sys

import pytest

import backends.clusters.ssh

MODULES = [module.name for module in pkgutil.iter_modules(backends.clusters.ssh.__path__)]


@pytest.mark.parametrize("module", MODULES)
def test_ssh_is_loaded_without_a_warning(module):
    load = f"import backends.clusters.ssh.{module}"
    done = subprocess.run(
        [sys.executable, "-W", "error", "-c", load], capture_output=True, text=True
    )
    assert (done.returncode, done.stderr) == (0, "")


WARNS = """
import warnings
from tui.cli import entry, main
def run(*_, **__):
    warnings.warn("a library will change", UserWarning)
    return 0
entry.vmferry.main = run
main()
"""


def test_a_warning_that_nobody_knew_of_stays_away_from_the_terminal():
    done = subprocess.run(
        [sys.executable, "-W", "always", "-c", WARNS], capture_output=True, text=True
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
