"""A real quorum device: corosync-qnetd in the operator's network, corosync-qdevice on each node.

The nodes must stand on this machine's own system, and keep the device until they are rebuilt.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from lab.lab import Lab
from lab.network import OPERATOR
from support.waiting import PATIENCE_S

PORT = 5403
SECTION = f"""device {{
    model: net
    votes: 1
    timeout: 3000
    net {{
      host: {OPERATOR}
      algorithm: ffsplit
      tls: off
    }}
  }}"""


@contextmanager
def attached(lab: Lab) -> Iterator[None]:
    """Give a running lab of two nodes a third vote, in place of `two_node`."""
    files = f"lock_file={lab.base}/qnetd.pid,local_socket_file={lab.base}/qnetd.sock"
    command = ("corosync-qnetd", "-f", "-s", "off", "-l", OPERATOR, "-S", files)
    with subprocess.Popen(
        (*lab.network.prefix(), "setpriv", "--pdeathsig", "KILL", *command)
    ) as server:
        try:
            for node in lab.members.values():
                config = node.root / "etc/corosync/corosync.conf"
                config.write_text(config.read_text().replace("two_node: 1", SECTION))
            lab.cluster.ask("corosync-cfgtool", "-R")
            for name, node in lab.members.items():
                node.start_daemons("cluster")
                _wait_for_vote(lab, name, given=True)
            yield
        finally:
            server.kill()


def cut(lab: Lab, node: str) -> None:
    """Close the device's port to one node, and wait until that node has lost its vote."""
    rule = ("OUTPUT", "-p", "tcp", "--dport", PORT, "-j", "DROP")
    lab.members[node].firewall("-A", *rule)
    _wait_for_vote(lab, node, given=False)


def _wait_for_vote(lab: Lab, node: str, *, given: bool) -> None:
    def has_vote() -> bool:
        members = lab.run(node, "corosync-quorumtool", "-l", check=False).splitlines()
        return any(",V," in line and "(local)" in line for line in members)

    lab.wait(lambda: has_vote() == given, PATIENCE_S, f"the device's vote for {node} is {given}")
