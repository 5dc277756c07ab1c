"""Which changes of the CIB can affect a verdict."""

from collections import defaultdict

import pytest

from backends.pacemaker.cib.relevance import is_relevant_change

CIB = """<cib epoch="{epoch}" {head}><configuration>
<crm_config><cluster_property_set id="options">{options}</cluster_property_set></crm_config>
<nodes><node id="1" uname="alpha">{node}</node></nodes>
<resources><primitive id="web1" {attributes}>{vm}</primitive></resources>
<constraints>{constraints}</constraints>{sections}</configuration>
<status><node_state id="1">{status}</node_state></status></cib>"""


def cib(epoch, **parts):
    return CIB.format_map(defaultdict(str, epoch=epoch, **parts)).encode()


def pair(name, value="1"):
    return f'<nvpair id="pair" name="{name}" value="{value}"/>'


def nvset(name, value="1", tag="instance_attributes"):
    return f'<{tag} id="set">{pair(name, value)}</{tag}>'


def transient(name):
    return f'<transient_attributes id="1">{nvset(name)}</transient_attributes>'


@pytest.mark.parametrize(
    "change",
    [
        {"node": nvset("backup-age")},
        {"status": transient("backup-age")},
        {"options": pair("last-lrm-refresh")},
        {"node": nvset("cpu", tag="utilization"), "vm": nvset("cpu", tag="utilization")},
        {"attributes": 'description="the shop"', "vm": "<!-- ask Ann -->"},
        {"head": 'num_updates="3" update-user="ann"'},
    ],
)
def test_change_that_nothing_reads_is_irrelevant(change):
    assert not is_relevant_change(cib(1), cib(2, **change))


@pytest.mark.parametrize(
    "change",
    [
        *({"node": nvset(name)} for name in ("standby", "maintenance", "#health-cpu", "site-name")),
        {"node": nvset("vmferry-rolling-reboot")},
        *({"status": transient(name)} for name in ("master-drbd", "fail-count-db", "shutdown")),
        {"status": '<lrm_rsc_op operation="migrate_to" op-status="-1"/>'},
        {"options": pair("some-future-option")},
        {"vm": nvset("description")},
        {"vm": '<instance_attributes id-ref="other"/>'},
        {"constraints": '<rsc_location id="ban"/>'},
        {"head": 'admin_epoch="1"'},
        {"head": 'have-quorum="0"'},
        {"vm": "<truncated"},
    ],
)
def test_any_other_change_is_relevant(change):
    assert is_relevant_change(cib(1), cib(2, **change))


@pytest.mark.parametrize(
    "reader",
    [
        {"constraints": '<expression attribute="Rack"/>'},
        {"constraints": '<rule score-attribute="rack"/>'},
        {"constraints": '<rsc_colocation node-attribute="rack"/>'},
        {"constraints": '<rsc_location rsc-pattern="(.*)"/><rule score-attribute="%1"/>'},
        {"sections": '<fencing-level target-attribute="rack"/>'},
        {"vm": nvset("watched", "room,rack")},
        {"vm": '<meta_attributes id-ref="set"/>'},
        {"vm": '<nvpair id-ref="pair" name="priority"/>'},
    ],
)
def test_node_attribute_is_relevant_once_something_refers_to_it(reader):
    assert is_relevant_change(*(cib(n, node=nvset("rack", n), **reader) for n in (1, 2)))


@pytest.mark.parametrize(("strategy", "expected"), [("default", False), ("balanced", True)])
def test_utilization_is_relevant_only_if_placement_uses_it(strategy, expected):
    options = pair("placement-strategy", strategy)
    cibs = (cib(n, options=options, vm=nvset("cpu", n, "utilization")) for n in (1, 2))
    assert is_relevant_change(*cibs) is expected


def test_planned_commands_make_what_they_mention_relevant():
    assert is_relevant_change(cib(1), cib(2, node=nvset("rack")), '<expression attribute="rack"/>')
    sized = cib(2, vm=nvset("cpu", tag="utilization"))
    assert is_relevant_change(cib(1), sized, "crm_attribute --name placement-strategy")
