"""A condition of the configuration is no longer met."""

from __future__ import annotations

from pathlib import Path

from support.history.incident import FIXED, HOME, Incidents, Told, calm_again, rebooted, shut_down
from support.history.recorded_histories import Past
from support.history.recorder import Recorder, vm

RULES_AND_TICKETS = Incidents()


@RULES_AND_TICKETS.add
def a_ticket_was_lost_and_came_back(base: Path) -> tuple[Past, Told]:
    needs = '<rsc_ticket id="t1" rsc="web1" ticket="siteA" loss-policy="stop"/>'
    cluster = Recorder(base, vm("web1"), needs + HOME, tickets=["siteA"])
    at = cluster.at
    cluster.ticket("siteA", granted=False)
    cluster.run()
    cluster.rest(600)
    cluster.ticket("siteA", granted=True)
    cluster.run()
    told = Told("web1", at, rebooted(cluster, at), ("ticket siteA was revoked",))
    return calm_again(cluster), told


@RULES_AND_TICKETS.add
def a_ticket_is_lost(base: Path) -> tuple[Past, Told]:
    needs = '<rsc_ticket id="t1" rsc="web1" ticket="siteA" loss-policy="stop"/>'
    cluster = Recorder(base, vm("web1"), needs + HOME, tickets=["siteA"])
    at = cluster.at
    cluster.ticket("siteA", granted=False)
    cluster.run()
    press = ("web1 still lacks a ticket",)
    down = shut_down(cluster, at)
    told = Told("web1", at, down, ("ticket siteA was revoked",), press=press)
    return calm_again(cluster), told


@RULES_AND_TICKETS.add
def the_hour_of_a_rule_came(base: Path) -> tuple[Past, Told]:
    """An input that has not changed is not recorded again."""
    return at_night(base, recorded=False)


@RULES_AND_TICKETS.add
def the_hour_of_a_rule_came_after_another_change(base: Path) -> tuple[Past, Told]:
    return at_night(base, recorded=True)


@RULES_AND_TICKETS.add
def the_hour_of_a_rule_came_just_after_a_decision(base: Path) -> tuple[Past, Told]:
    return at_night(base, recorded=False, calm_s=10)


def at_night(base: Path, *, recorded: bool, calm_s: float = 900) -> tuple[Past, Told]:
    cluster = Recorder(base, vm("web1", FIXED), nightly("web1", "alpha") + HOME)
    cluster.at = cluster.hour(22) - calm_s
    cluster.run()
    cluster.rest(calm_s + 1)
    at = cluster.at
    cluster.run(recorded=recorded)
    told = Told("web1", at, rebooted(cluster, at), ("the result of the rule night-rule changed",))
    return calm_again(cluster), told


def nightly(name: str, node: str) -> str:
    """Not on this node between 22 and 24 o'clock."""
    return (
        f'<rsc_location id="night" rsc="{name}"><rule id="night-rule" score="-INFINITY" '
        f'boolean-op="and"><expression id="e1" attribute="#uname" operation="eq" value="{node}"/>'
        '<date_expression id="d1" operation="date_spec"><date_spec id="s1" hours="22-23"/>'
        "</date_expression></rule></rsc_location>"
    )


@RULES_AND_TICKETS.add
def a_node_lost_its_network(base: Path) -> tuple[Past, Told]:
    pinged = (
        '<rsc_location id="net" rsc="web1"><rule id="net-rule" score="-INFINITY" boolean-op="or">'
        '<expression id="e1" attribute="pingd" operation="lt" value="1" type="number"/>'
        "</rule></rsc_location>"
    )
    cluster = Recorder(base, vm("web1", FIXED), pinged + HOME)
    for node in cluster.nodes:
        cluster.attribute(node, "pingd", "100")
    cluster.run()
    cluster.rest()
    cluster.attribute("alpha", "pingd", "0")
    at = cluster.at
    cluster.run()
    because = (r"attribute pingd of alpha is now 0 \(was 100\)",)
    return calm_again(cluster), Told("web1", at, rebooted(cluster, at), because)
