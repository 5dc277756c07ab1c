"""Which node a machine is, also while Pacemaker is stopped there."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

from msgspec import Struct

SCRIPT = r"""
name=$(timeout 5 crm_node --name) && [ -n "$name" ] && echo "node $name" && exit
echo "host $(uname -n)"
{ ip -o address || hostname -I; } | sed 's/^/own /'
sed 's/^/conf /' /etc/corosync/corosync.conf
sed -n 's/^[[:space:]]*ring0_addr:[[:space:]]*\([^[:space:]]*\).*/\1/p' \
    /etc/corosync/corosync.conf | while read -r ring; do
  timeout 2 getent ahosts "$ring" | while read -r ip _; do echo "ring $ring $ip"; done
done
"""
COMMAND = ("sh", "-c", SCRIPT, "vmferry-name")

_NODE = re.compile(r"^\s*node\s*\{(.*?)\}", re.MULTILINE | re.DOTALL)
_SETTING = re.compile(r"^\s*(\w+):[ \t]*(\S+)", re.MULTILINE)
_IP_ADDRESS = re.compile(r"[\d.]+|.*:.*")


class Introduction(Struct, frozen=True):
    """What a machine says of itself."""

    node: str | None
    """Its name in Pacemaker, or else in corosync.conf; `None` if neither tells."""
    host_name: str = ""

    def is_of(self, node: str) -> bool:
        if self.node is not None:
            return self.node == node
        return node in (self.host_name, _shorten(self.host_name))  # Pacemaker's default


def is_ip_address(host: str) -> bool:
    return _IP_ADDRESS.fullmatch(host) is not None


def parse_introduction(output: str) -> Introduction:
    """Parse the output of `COMMAND`."""
    said: dict[str, list[str]] = {"node": [], "host": [], "own": [], "conf": [], "ring": []}
    for line in output.splitlines():
        kind, _, text = line.partition(" ")
        said.setdefault(kind, []).append(text)
    if said["node"]:
        return Introduction(said["node"][0].strip())
    host_name = "".join(said["host"]).strip()
    own = set(re.split(r"[\s/]+", " ".join(said["own"])))
    own -= {"", "127.0.0.1", "::1"}  # Every machine has them, and Debian's sample file names one.
    rings = (line.partition(" ") for line in said["ring"])
    own |= {ring for ring, _, address in rings if address in own}
    conf = "\n".join(line.partition("#")[0] for line in said["conf"])
    nodes = [dict(_SETTING.findall(block)) for block in _NODE.findall(conf)]
    return Introduction(_find_own_name(nodes, host_name, own), host_name)


def _find_own_name(
    nodes: Collection[Mapping[str, str]], host_name: str, addresses: Collection[str]
) -> str | None:
    """Find this machine in corosync's node list: by its address, or else by its host name."""
    own = [node for node in nodes if node.get("ring0_addr") in addresses]
    if len(own) != 1:
        own = [node for node in nodes if _shorten(node.get("name", "")) == _shorten(host_name)]
    if len(own) != 1:
        return None
    ring = own[0].get("ring0_addr", "")
    return own[0].get("name") or (ring if ring and not is_ip_address(ring) else None)


def _shorten(host: str) -> str:
    return host.partition(".")[0]
