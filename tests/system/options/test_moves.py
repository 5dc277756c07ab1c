"""With any options: a move becomes what vmferry says."""

from __future__ import annotations

import pytest

from support.options.clusters import Options, cluster
from support.options.comparison import compare, question, reduced
from support.options.recorded_cluster import Tools
from support.options.scheduled import Restless


@pytest.mark.lab
def test_a_move_becomes_what_vmferry_says(seeds: range, tools: Tools, options: Options) -> None:
    for seed in seeds:
        asked = question(tools, cluster(seed, options, tools.schema))
        try:
            difference = compare(tools, *asked) if asked is not None else None
        except Restless:
            continue
        assert not difference, f"cluster {seed}: {reduced(tools, difference)}"
