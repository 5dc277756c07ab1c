"""The rows of the cluster's tables."""

from __future__ import annotations

from backends.analysis.health.problems import Assessment
from backends.model.replace import replace
from support.core.clusters import NODES, GiB, make_cluster
from widgets.tables.cluster import TABLE_SPECS


def test_the_table_of_nodes_says_how_full_they_are() -> None:
    node = replace(NODES[0], memory_bytes=64 * GiB, memory_used_bytes=16 * GiB)
    sheet = TABLE_SPECS["nodes"]
    row = sheet.rows(make_cluster(nodes=(node,)), Assessment())[node.name]
    assert row[sheet.columns.index("mem %")].text == " 25%"
