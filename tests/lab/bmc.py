"""A simulated BMC for each node, in the operator's network. It works the lab's power switch."""

from __future__ import annotations

import subprocess
import uuid
from collections.abc import Sequence
from pathlib import Path

from lab import files
from lab.cache import NODE_NAMES
from lab.network import PREFIX
from lab.system import call, write

PASSWORD = "Bmc-lab-4711"


def address(node: str) -> str:
    return f"{PREFIX}{111 + NODE_NAMES.index(node)}"


def configure(base: Path, nodes: Sequence[str]) -> None:
    """Write the files from which `start` runs the BMCs."""
    directory = base / "bmc"
    for name in ("bmc.emu", "bmc-power.sh"):
        write(directory / name, files.text(f"stacks/{name}"))
    for node in nodes:
        text = files.fill(
            "stacks/bmc.conf",
            node=node,
            address=address(node),
            guid=uuid.uuid4().hex,
            directory=directory,
            switch=base / "shared/fence" / node,
            password=PASSWORD,
        )
        write(directory / f"{node}.conf", text)


def start(base: Path) -> None:
    """Start the configured BMCs in the keeper's network. They end with the keeper."""
    directory = base / "bmc"
    for config in directory.glob("*.conf"):
        call("ip", "address", "add", f"{address(config.stem)}/24", "dev", "br0")
        command = ("ipmi_sim", "-n", "-c", config, "-f", directory / "bmc.emu", "-s", directory)
        subprocess.Popen(("setpriv", "--pdeathsig", "KILL", *command))
