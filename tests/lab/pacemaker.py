"""Another Pacemaker for the nodes, from a folder of sources that are already compiled.

Its libraries, daemons and tools cover those of the installed package, whose schemas and agents
stay. Nothing is compiled here, and this machine's own Pacemaker is not touched.
"""

from __future__ import annotations

import os
import shutil
import sysconfig
from pathlib import Path

from lab.releases import HOST, Root
from lab.system import LabError

VARIABLE = "VMFERRY_LAB_PACEMAKER"
LIBRARIES = f"usr/lib/{sysconfig.get_config_var('MULTIARCH')}"
DAEMONS = ("attrd", "based", "controld", "execd", "fenced", "schedulerd")
TOOLS = ("attrd_updater", "cibadmin", "crmadmin", "crm_mon", "crm_*", "stonith_admin")
PLACES = {
    "lib/*/.libs/*.so.*": LIBRARIES,
    "daemons/pacemakerd/.libs/pacemakerd": "usr/sbin",
    **{f"daemons/{name}/.libs/pacemaker-{name}": "usr/lib/pacemaker" for name in DAEMONS},
    **{f"tools/.libs/{name}": "usr/sbin" for name in TOOLS},
    "tools/crm_standby": "usr/sbin",
    "tools/crm_failcount": "usr/sbin",
}
"""Where a node has the files that match each pattern. libtool keeps binaries in `.libs`."""


def add_layer(upper: Path, root: Root) -> None:
    """Copy the Pacemaker that VMFERRY_LAB_PACEMAKER names, if any, onto a node's disk.

    Raises LabError if a part is missing: the node would mix two releases.
    """
    folder = os.environ.get(VARIABLE)
    if not folder:
        return
    if root.release != HOST:
        raise LabError("PACEMAKER needs this machine's libraries, so it cannot go with RELEASE")
    for pattern, place in PLACES.items():
        files = list(Path(folder).glob(pattern))
        if not files:
            raise LabError(f"{folder} has no compiled sources of Pacemaker: {pattern} is missing")
        (upper / place).mkdir(parents=True, exist_ok=True)
        for file in files:
            shutil.copy(file, upper / place, follow_symlinks=False)
