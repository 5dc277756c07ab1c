"""The generated clusters and the labs have CIBs that are valid in the schema."""

from __future__ import annotations

from xml.etree import ElementTree

import pytest
from lxml import etree

from lab.cache import NODE_NAMES
from lab.cib import cib_xml
from lab.profiles import PROFILES, Profile, configured
from support.options.clusters import Options, cluster
from support.options.recorded_cluster import Tools

CLUSTERS = 100


@pytest.fixture(scope="session")
def schema(tools: Tools) -> etree.RelaxNG:
    return etree.RelaxNG(file=str(tools.root / f"usr/share/pacemaker/{tools.schema}.rng"))


@pytest.mark.lab
def test_generated_clusters_conform(schema: etree.RelaxNG, tools: Tools, options: Options) -> None:
    for seed in range(CLUSTERS):
        cib = etree.fromstring(cluster(seed, options, tools.schema).cib)
        assert schema.validate(cib), f"cluster {seed}: {schema.error_log}"


@pytest.mark.lab
@pytest.mark.parametrize("profile", PROFILES, ids=str)
def test_profiles_conform(profile: Profile, schema: etree.RelaxNG) -> None:
    nodes = NODE_NAMES[: profile.nodes]
    cib = ElementTree.fromstring(cib_xml(nodes))
    plain = {section.tag: ElementTree.tostring(section, "unicode") for section in cib[0]}
    whole = etree.fromstring(ElementTree.tostring(cib))
    whole.replace(whole[0], etree.fromstring(configured(profile, plain, nodes)))
    assert schema.validate(whole), schema.error_log
