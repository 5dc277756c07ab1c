"""What a CIB says of its resources, and the cluster options that were changed."""

from __future__ import annotations

import pytest
from lxml import etree

from backends.pacemaker.cib.resource_settings import parse_resource_settings
from backends.pacemaker.config.defaults import SET_BY_TOOLS, changed_options, default_of
from backends.pacemaker.releases import Release
from support.paths import TESTS

METADATA = TESTS / "samples/metadata"
OLDEST = Release(2, 1, 5)
RELEASES = {"bookworm": OLDEST, "trixie": Release(3, 0, 0), "sid": Release(3, 0, 3)}


def settings(constraints: str) -> list[tuple[str, str, str]]:
    cib = f"""<cib epoch="1" num_updates="0" admin_epoch="0"><configuration>
      <crm_config/><nodes/><resources/><constraints>{constraints}</constraints>
      </configuration><status/></cib>"""
    needs = parse_resource_settings(cib.encode()).needs
    return [(name, each.text, each.other) for name, found in needs.items() for each in found]


def test_orders_and_colocations_are_dependencies() -> None:
    assert settings(
        """<rsc_order id="o" first="nfs" then="web1"/>
        <rsc_order id="p" first="dns" then="web1" kind="Optional"/>
        <rsc_colocation id="c" rsc="web1" with-rsc="ip" score="INFINITY"/>
        <rsc_colocation id="d" rsc="web1" with-rsc="web2" score="-100"/>"""
    ) == [
        ("web1", "after", "nfs"),
        ("web1", "if both start, after", "dns"),
        ("web1", "with", "ip"),
        ("web1", "if possible, not with", "web2"),
    ]


def test_the_members_of_sets_depend_on_one_another_unless_they_are_parallel() -> None:
    first = '<resource_set id="s"><resource_ref id="a"/><resource_ref id="b"/></resource_set>'
    second = (
        '<resource_set id="t" sequential="false"><resource_ref id="c"/><resource_ref id="d"/>'
        "</resource_set>"
    )
    pairs = {
        (name, other)
        for name, _, other in settings(f'<rsc_order id="o">{first}{second}</rsc_order>')
    }
    assert pairs == {("b", "a"), ("c", "a"), ("c", "b"), ("d", "a"), ("d", "b")}


@pytest.mark.parametrize("release", RELEASES)
def test_the_defaults_are_those_of_the_release(release: str) -> None:
    for path in (METADATA / release).glob("cluster-*.xml"):
        for parameter in etree.parse(path).iter("parameter"):
            name, content = parameter.get("name", ""), parameter.find("content")
            default = content.get("default") if content is not None else None
            if name not in SET_BY_TOOLS:
                assert default in (None, default_of(name, RELEASES[release])), name
                assert default_of(name, RELEASES[release]) is not None, name


def test_only_values_that_mean_something_else_are_changed() -> None:
    options = {
        "stonith-enabled": "on",
        "stonith-timeout": "1min",
        "dc-version": "2.1.5",
        "no-quorum-policy": "freeze",
        "stonith-enable": "false",
        "proxy-password": "hidden",
    }
    found = {each.name: each for each in changed_options(options, OLDEST)}
    assert list(found) == ["no-quorum-policy", "stonith-enable", "proxy-password"]
    assert found["no-quorum-policy"].default == "stop"
    assert "misspelt" in found["stonith-enable"].meaning
    assert found["proxy-password"].value != "hidden"
