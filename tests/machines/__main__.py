"""Opens the board on two real machines, or records their answers."""

from __future__ import annotations

import argparse
import os
import subprocess
import sys

from lab.system import LabError
from machines.recorder import record
from machines.snapshots import PROFILES, start
from machines.workstation import command


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m machines", description=__doc__)
    parser.add_argument("action", choices=("board", "shell", "record"))
    parser.add_argument("profile", choices=PROFILES, nargs="?", help="default: gfs2; record: all")
    arguments = parser.parse_args()
    if os.geteuid():
        sys.exit("the machines have a network namespace of their own: that needs root")
    if arguments.action == "record":
        for profile in [arguments.profile] if arguments.profile else PROFILES:
            record(profile)
        return
    with start(arguments.profile or PROFILES[0]) as rack:
        print(f"the machines run until you leave: ssh -F {rack.ssh_config} alpha", flush=True)
        sys.exit(subprocess.call(command(rack) if arguments.action == "board" else "bash"))


try:
    main()
except LabError as error:
    sys.exit(str(error))
