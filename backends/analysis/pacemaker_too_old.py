"""Whether the cluster's Pacemaker release supports what vmferry needs. Pure."""

from __future__ import annotations

import re

from backends.model.cluster import Cluster

FIRST_WITH_XML = (2, 1)
"""The first release whose crm_simulate reports its prediction as XML (`--output-as`, 2.1.0)."""

_RELEASE = re.compile(r"(\d+)\.(\d+)(?:\.\d+)?")


def why_unsupported(cluster: Cluster) -> str | None:
    """Why this release cannot predict the effect of a change, so that nothing may be changed.

    `None` if it can, or if the cluster does not report its release. In that case the output of
    crm_simulate will show it.
    """
    found = _RELEASE.match(cluster.pacemaker_version or "")
    if found is None or (int(found[1]), int(found[2])) >= FIRST_WITH_XML:
        return None
    needed = ".".join(map(str, FIRST_WITH_XML))
    return f"Pacemaker {found[0]} cannot simulate changes; {needed}.0 or newer is required"
