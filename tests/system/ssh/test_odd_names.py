"""A node whose name is not a host name is shown as unreachable, and hides nothing else."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest

from support.ssh.site import Site
from support.ssh.sshd import Server

CIB = """<cib admin_epoch="0" epoch="1" num_updates="1" crm_feature_set="3.16.2">
<configuration><crm_config/><nodes><node id="1" uname="alpha"/><node id="2" uname="(null)"/></nodes>
<resources><primitive id="web1" class="ocf" provider="heartbeat" type="VirtualDomain"/></resources>
<constraints/></configuration><status/></cib>"""
STATUS = """<pacemaker-result api-version="2.25"><nodes>
<node name="alpha" id="1" online="true"/><node name="(null)" id="2" online="true"/></nodes>
<resources><resource id="web1" resource_agent="ocf:heartbeat:VirtualDomain" role="Stopped"/>
</resources></pacemaker-result>"""


@pytest.mark.parametrize(
    ("command", "says"),
    [
        ("status", "not a host name"),
        ("doctor", "not a host name"),
        ("since", "(null)"),
        ("why web1", "web1"),
        ("preview web1 alpha", "web1"),
        ("report {file}", "wrote"),
    ],
)
async def test_one_odd_name_does_not_hide_the_cluster(
    site: Site, alpha: Server, tmp_path: Path, command: str, says: str
) -> None:
    site.program("crm_node", "echo alpha; echo '1 alpha member'; echo '2 (null) member'")
    site.program("cibadmin", f"cat <<'E'\n{CIB}\nE")
    site.program("crm_mon", f"cat <<'E'\n{STATUS}\nE")
    words = command.format(file=tmp_path / "report.md").split()
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "tui.cli", "--ssh-config", site.config, "--host", "alpha", *words),
        env={"HOME": str(tmp_path), "PATH": "/usr/bin:/bin", "PYTHONPATH": ":".join(sys.path)},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    output, _ = await process.communicate()
    assert process.returncode != 2, output.decode()
    assert says in output.decode()
