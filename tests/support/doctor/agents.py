"""Puts a resource of a CIB before the validation of its real agent.

The real scheduler says what the agent is given. Programs that would ask the kernel, a disk or
libvirt are stand-ins, and no agent gets as far as its action.
"""

from __future__ import annotations

import os
import shlex
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from lxml import etree

from backends.doctor.resources import parse_configuration
from backends.model.findings import Fix

OCF_ROOT = Path("/usr/lib/ocf")
NOT_CONFIGURED = 6

_CHECKED_LATE = {
    "drbd": ("promote", "case $__OCF_ACTION in\nstart)\n\tdrbd_start"),
    "Filesystem": ("start", "case $OP in\n\tstart) Filesystem_start"),
}
"""Agents that refuse more in an action than in `validate-all`: that action, and the text that
follows its checks."""

_STAND_INS = {
    "drbdadm": """case $* in
        --version) echo DRBD_KERNEL_VERSION_CODE=0x09020c DRBDADM_VERSION_CODE=0x091600 ;;
        *dump*) cat "$2" ;;
        *) echo /dev/drbd1 ;;
        esac""",
    "vgs": """case $* in
        *lock_type*) echo "LVM2_VG_LOCK_TYPE=$LOCK_TYPE" ;;
        *lv_count*) echo 1 ;;
        esac""",
    "lvmconfig": '[ "$1" = --version ] && echo "LVM version: 2.03.16(2)" || echo "$1=1"',
    "pgrep": '[ "$1" = lvmlockd ]',
    **dict.fromkeys(("drbdsetup", "lvm", "lvs", "pvscan", "dmsetup", "virsh", "logger"), ""),
    **dict.fromkeys(("modprobe", "fuser", "fsck", "mount", "umount"), ""),
}


@dataclass(frozen=True)
class Bench:
    """A CIB in a file, and the agents of this machine."""

    folder: Path

    @property
    def cib(self) -> Path:
        return self.folder / "cib.xml"

    def follow(self, fixes: Iterable[Fix]) -> None:
        """Run the lines of this advice that change the CIB."""
        environment = {**os.environ, "CIB_file": str(self.cib)}
        for line in (line for fix in fixes for line in fix.lines):
            if line.startswith(("crm_resource", "cibadmin")):
                subprocess.run(shlex.split(line), env=environment, check=True, capture_output=True)

    def validate(self, name: str, *, lock_type: str = "dlm") -> tuple[int, str]:
        """Return the agent's exit code for a primitive that is about to start, and its reason.
        `lock_type`: that of any volume group."""
        resource = parse_configuration(self.cib.read_bytes()).resources[name]
        _, provider, agent = resource.agent.split(":")
        script = (OCF_ROOT / "resource.d" / provider / agent).read_text()
        action = "validate-all"
        if agent in _CHECKED_LATE:
            action, end = _CHECKED_LATE[agent]
            assert end in script
            script = script.partition(end)[0] + "exit 0\n"
        (self.folder / agent).write_text(script)
        # The parameters of a VM include those on its migrate_to.
        given = {**self._ask_scheduler(name), **resource.parameters}
        environment = {
            "PATH": f"{self._write_stand_ins()}:{os.defpath}",
            "OCF_ROOT": str(OCF_ROOT),
            "OCF_RESOURCE_INSTANCE": name,
            "LOCK_TYPE": lock_type,
            "HA_RSCTMP": str(self.folder),
            **{f"OCF_RESKEY_{key}": value for key, value in given.items()},
        }
        argv = ("bash", str(self.folder / agent), action)
        done = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=60)
        return done.returncode, done.stderr if done.returncode else ""

    def _ask_scheduler(self, name: str) -> dict[str, str]:
        graph = self.folder / "graph.xml"
        argv = ("crm_simulate", "--xml-file", self.cib, "--run", "--save-graph", graph)
        subprocess.run(argv, check=True, capture_output=True)
        starts = f"//action_set/rsc_op[@operation='start'][primitive/@id='{name}']/attributes"
        return dict(etree.parse(graph).xpath(starts)[0].attrib)

    def _write_stand_ins(self) -> Path:
        folder = self.folder / "bin"
        folder.mkdir(exist_ok=True)
        for name, script in _STAND_INS.items():
            (folder / name).write_text(f"#!/bin/sh\n{script}\n")
            (folder / name).chmod(0o755)
        return folder
