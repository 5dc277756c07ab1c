"""Check that the folders of a report come from one cluster. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import takewhile

from backends.history.report import cibs
from backends.history.report.files import File, label
from backends.model.errors import BadConfiguration
from backends.pacemaker.xml import parse

_NAME = "configuration/crm_config/*/nvpair[@name='cluster-name']"


class _Origin:
    """A folder, and the cluster that its best CIB describes."""

    def __init__(self, cib: File) -> None:
        root = parse(cib.data, "the report")
        self.folder = cib.name.split("/")[:-1]
        self.host = "".join(self.folder[-1:]).partition(".")[0]
        self.name = next((each.get("value") for each in root.iterfind(_NAME)), None)
        self.nodes = {each.get("uname", "") for each in root.iterfind("configuration/nodes/node")}
        self.hosts = {node.partition(".")[0] for node in self.nodes}
        self.has_status = cibs.has_status(cib.data)

    def differs_from(self, other: _Origin) -> bool:
        if self.name and other.name and self.name != other.name:
            return True
        return bool(self.nodes and other.nodes) and self.nodes.isdisjoint(other.nodes)

    def is_left_over_in(self, main: _Origin) -> bool:
        """Whether this is an old CIB in the report of `main`. Two of three signs suffice."""
        is_member = self.host in main.hosts or main.host in self.hosts
        is_node_folder = main.host in main.hosts or main.host in self.hosts
        is_beside = is_node_folder and self.folder[:-1] == main.folder[:-1]
        return sum((is_member, is_beside, main.has_status and not self.has_status)) >= 2


def check_one_cluster(found: Iterable[File], report: str) -> list[str]:
    """Return a sentence for each stale CIB. Raises `BadConfiguration` for another cluster's."""
    best = {cib.name.rpartition("/")[0]: cib for cib in sorted(found, key=cibs.rank)}
    if len(best) < 2:
        return []
    *rest, main = map(_Origin, sorted(best.values(), key=cibs.rank))
    others = [each for each in rest if each.differs_from(main)]
    own_hosts = {each.host for each in (main, *rest) if not each.differs_from(main)}
    foreign = [each for each in others if each.host in own_hosts or not each.is_left_over_in(main)]
    if foreign:
        folders = [each.folder for each in (main, *foreign)]
        shared = len([*takewhile(lambda names: len(set(names)) == 1, zip(*folders, strict=False))])
        names = sorted({label(each[shared]) if each[shared:] else "." for each in folders})
        what = f"{report} contains reports of different clusters, in {', '.join(names[:10])}"
        raise BadConfiguration(what, fix="open one of them at a time; unpack an archive first")
    stale = [label("/".join(each.folder)) for each in others]
    return [f"the CIB in {each} was skipped, since it describes another cluster" for each in stale]
