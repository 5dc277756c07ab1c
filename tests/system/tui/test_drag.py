"""A drag in the demo, in a pseudo-terminal, with each Python."""

import os

import pytest

from support import pythons
from support.mouse import drag
from support.terminal import Terminal

DEMO = ("demo", "--seed", "1", "--scenario", "calm", "--nodes", "3", "--vms", "12", "--speed", "20")


@pytest.mark.parametrize("version", pythons.versions())
def test_a_drag_with_a_real_mouse_moves_a_vm_in_the_demo(version, tmp_path):
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path)}
    with Terminal([pythons.vmferry(version), *DEMO], environment) as terminal:
        drag(terminal, "web1", "bravo")
        left, _ = terminal.at("╭─ ● bravo")
        terminal.until(lambda _: terminal.at(" web1")[0] >= left, "in the column of bravo")
        terminal.type("q")
        assert terminal.end() == 0
