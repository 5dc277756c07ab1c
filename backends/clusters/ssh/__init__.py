"""Run commands on the machines of a cluster, over SSH or locally.

One multiplexed SSH connection per machine carries all commands, streams and forwarded sockets.
"""

from __future__ import annotations

import warnings

from backends.clusters.ssh.host import Host
from backends.clusters.ssh.local import LocalHost
from backends.clusters.ssh.login import Login
from backends.clusters.ssh.pool import HostPool

__all__ = ["Host", "HostPool", "LocalHost", "Login"]

# asyncssh refers to DSA when it is imported, and cryptography 51 and newer warn each time.
warnings.filterwarnings("ignore", message="DSA is deprecated", module=r"asyncssh\.")
