"""The installed program reads a cluster over SSH: servers on loopback give recorded answers."""

import asyncio
import json
import shlex
import subprocess
import sys
from pathlib import Path

from support.paths import TESTS


async def test_status_shows_where_the_nodes_say_that_each_vm_runs(site, serve):
    for node in ("alpha", "bravo", "charlie"):
        await serve(node)
    site.program("crm_node", "echo alpha")
    for tool, sample in (("cibadmin", "cib-before.xml"), ("crm_mon", "crm_mon-before.xml")):
        site.program(tool, shlex.join(("cat", str(TESTS / "samples" / sample))))
    process = await asyncio.create_subprocess_exec(
        Path(sys.executable).with_name("vmferry"),
        *("status", "alpha", "--json", "--ssh-config", site.config),
        env={"HOME": str(site.home), "PATH": "/usr/bin:/bin"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
    )
    output, _ = await process.communicate()
    assert process.returncode == 0
    places = {vm["id"]: vm["node"] for vm in json.loads(output)["vms"]}
    assert places == {"vm1": "alpha", "vm2": "alpha", "vm3": "bravo"}
