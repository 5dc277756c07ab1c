"""The same for CIBs in a directory, such as `cts/scheduler/xml` of Pacemaker's sources.

`make test-lab SUITE=scheduler INPUTS=DIR` runs this file. It is no part of the other tests.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from lxml import etree

from support.pacemaker.cibs import nvpairs
from support.pacemaker.generated_clusters import Cluster
from support.pacemaker.moves_with_less import same_with_less, same_without_probes

INPUTS = sorted(Path(os.environ["VMFERRY_SCHEDULER_INPUTS"]).glob("*.xml"))


@pytest.mark.parametrize("calmed", [False, True])
@pytest.mark.parametrize("path", INPUTS, ids=lambda path: path.stem)
def test_the_answer_with_less_is_the_answer_with_the_whole(path: Path, calmed: bool) -> None:
    """`calmed`: with quorum, and resources that stay where they are. Most of Pacemaker's inputs
    have neither, and then the whole is needed."""
    root = etree.parse(path).getroot()
    if calmed:
        root.set("have-quorum", "1")
        configuration = root.find("configuration")
        defaults = configuration.find("rsc_defaults")
        if defaults is None:
            defaults = etree.SubElement(configuration, "rsc_defaults")
        sticky = nvpairs("meta_attributes", "calm", {"resource-stickiness": "100"}, 'score="9"')
        defaults.append(etree.fromstring(sticky))
    nodes = tuple(node.get("uname") for node in root.iterfind("configuration/nodes/node"))
    names = [each.get("id") for each in root.iterfind("configuration/resources/primitive")]
    text = etree.tostring(root)
    for moving in (*((name,) for name in names[:4]), tuple(names[:2])):
        if moving:
            same_with_less(Cluster(text, moving, nodes, ()), path.name)
    if names:
        same_without_probes(Cluster(text, (names[0],), nodes[:3], ()), path.name)
