"""Checks how far Pacemaker's tools on this machine can read a report."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from functools import cache

from backends.history.inputs import clock
from backends.history.report import cibs, lowering
from backends.history.report.contents import ReportContents
from backends.history.report.logs import ReportLogs
from backends.model.errors import NotACluster

_TOOLS = ("crm_mon", "crm_simulate", "cibadmin")
_INSTALL = "install pacemaker-cli-utils on Debian and Ubuntu, or pacemaker-cli on RHEL and SLES"


def read_empty_cib() -> bytes:
    """Return an empty CIB with the feature set of the local tools. Raises `NotACluster`."""
    path = f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin"
    for tool in _TOOLS:
        if shutil.which(tool, path=path) is None:
            raise NotACluster(f"{tool} is not installed on this machine", fix=_INSTALL)
    return _run_cibadmin(path)


@cache
def _run_cibadmin(path: str) -> bytes:
    with suppress(OSError, subprocess.SubprocessError):
        return subprocess.check_output(["cibadmin", "--empty"], env={"PATH": path}, timeout=30)
    raise NotACluster("`cibadmin --empty` fails on this machine", fix=_INSTALL)


def find_limitation(cib: bytes) -> str | None:
    """Say why the tools cannot be asked about this CIB. Without a status, they would answer that
    all nodes are offline."""
    if not cibs.has_status(cib):
        return "the CIB has no status, so the state of the nodes and VMs is unknown"
    try:
        read_empty_cib()
    except NotACluster as error:
        return f"the state of the VMs is unknown, because {error.what}; {error.fix}"
    return None


def list_caveats(contents: ReportContents) -> Iterator[str]:
    """Say why the tools may answer differently than the cluster did. Raises `NotACluster`."""
    if lowering.is_newer(contents.cib, read_empty_cib()):
        yield (
            "the report is from a newer Pacemaker than this machine has, so the local tools read "
            "a lowered copy, and their answers may differ from the cluster's"
        )
    depends_on_zone = clock.depends_on_zone(contents.cib, contents.ended_at)
    if depends_on_zone and ReportLogs(contents).offset_s is None:
        yield "a rule depends on the nodes' time zone, which is not known, so UTC is assumed"
