"""Checks whether Pacemaker's tools on this machine can read a report."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from contextlib import suppress

from backends.model.errors import NotACluster

_TOOLS = ("crm_mon", "crm_simulate", "cibadmin")
_INSTALL = "install pacemaker-cli-utils on Debian and Ubuntu, or pacemaker-cli on RHEL and SLES"
_FEATURE_SET = re.compile(rb"""\scrm_feature_set=["'](\d{1,4})\.(\d{1,4})""")
"""The third number is left out, since it does not change the meaning of a CIB."""


def read_empty_cib() -> bytes:
    """Return an empty CIB with the feature set of the local tools. Raises `NotACluster`."""
    path = f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin"
    for tool in _TOOLS:
        if shutil.which(tool, path=path) is None:
            what = f"reading a report needs Pacemaker's tools, and {tool} is not installed"
            raise NotACluster(what, fix=_INSTALL)
    with suppress(OSError, subprocess.SubprocessError):
        return subprocess.check_output(["cibadmin", "--empty"], env={"PATH": path}, timeout=30)
    raise NotACluster("`cibadmin --empty` fails on this machine", fix=_INSTALL)


def find_limitation(cib: bytes, empty_cib: bytes) -> str | None:
    """Say why the local tools would give wrong answers about this CIB, if they would.

    They do not fail then. To older tools, healthy nodes are unclean. Without a status, all nodes
    are offline.
    """
    theirs, ours = _feature_set(cib), _feature_set(empty_cib)
    if theirs > ours:
        own, needed = (".".join(map(str, each)) for each in (ours, theirs))
        return (
            "Pacemaker on this machine is too old to determine the state of the VMs "
            f"(it has feature set {own}, and the report needs {needed})"
        )
    if b"<node_state" not in cib:
        return "the CIB has no status, so the state of the nodes and VMs is unknown"
    return None


def _feature_set(cib: bytes) -> tuple[int, ...]:
    found = _FEATURE_SET.search(cib)
    return tuple(map(int, found.groups())) if found else ()
