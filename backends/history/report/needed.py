"""Which values of a CIB vmferry or the scheduler reads. An archive keeps only these. Pure.

A test fails if the source reads a parameter that is not listed here.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from lxml import etree

from backends.pacemaker.agents import Agents
from backends.pacemaker.config.defaults import OPTIONS, RENAMED, SET_BY_TOOLS
from backends.pacemaker.secrets import list_attributes_in_rules


def _names(text: str) -> frozenset[str]:
    return frozenset(text.split())


OF_VMS = _names("""
    config hypervisor force_stop remoteuri migrateuri migrateport migrate_options
    migration_transport migration_user migration_downtime migration_speed migration_network_suffix
    monitor_scripts save_config_on_stop sync_config_on_stop snapshot backingfile stateless
    shutdown_mode CRM_shutdown_mode start_resources
    autoset_utilization_cpu autoset_utilization_hv_memory autoset_utilization_host_memory
    unset_utilization_cpu unset_utilization_hv_memory unset_utilization_host_memory
""")
"""VirtualDomain's. They stay for every agent, since the reader of an archive may declare it."""
_OF_PING = _names("name multiplier host_list dampen")
OF_AGENTS: Mapping[str, frozenset[str]] = {
    "Filesystem": _names("device directory fstype force_unmount"),
    "drbd": _names("drbd_resource"),
    "drbd-attr": _names("attr_name_prefix dampening_delay"),
    "LVM": _names("volgrpname"),
    "LVM-activate": _names("vgname lvname vg_access_mode activation_mode"),
    "ZFS": _names("pool"),
    "iscsi": _names("target"),
    "remote": _names("server addr reconnect_interval"),
    "ping": _OF_PING,
    "pingd": _OF_PING,
    "ethmonitor": _names("name multiplier interface"),
    "ifspeed": _names("name"),
    "attribute": _names("name active_value inactive_value"),
    "external": _names("hostname hostlist"),
}
"""By the agent's type. `external` stands for all fence plugins such as `external/ipmi`."""
_OF_ANY_AGENT = frozenset[str]().union(*OF_AGENTS.values())
OF_PACEMAKER = frozenset({*OPTIONS, *RENAMED, *SET_BY_TOOLS}) | _names("""
    priority critical target-role is-managed maintenance resource-stickiness requires provides
    migration-threshold failure-timeout multiple-active allow-migrate allow-unhealthy-nodes
    container container-attribute-target restart-type resource-failure-stickiness
    remote-node remote-addr remote-port remote-connect-timeout remote-allow-migrate
    clone-max clone-min clone-node-max promotable promoted-max promoted-node-max master-max
    master-node-max notify interleave ordered collocated globally-unique
    interval timeout on-fail enabled record-pending role start-delay interval-origin
    OCF_CHECK_LEVEL dampen expected-quorum-votes is-managed-default default-action-timeout
    default-resource-stickiness default-migration-threshold
""")
"""Options and meta attributes, and the parameters that count for every agent. Older releases also
accept meta attributes among the parameters."""
_OF_NODES = _names("""
    standby maintenance shutdown terminate probe_complete site-name resource-discovery-enabled
    node-action-limit
""")
_OF_NODES_BEGIN = ("#", "fail-count-", "last-failure-", "master-")
_SCORE = re.compile(r"-?\d{1,5}")
_NO_VALUES = ("#default", "lrm://")
"""These tell Pacemaker to use the default, or to look the value up on the node."""


class NeededValues:
    """Decides for the nvpairs of the CIBs that it has learned."""

    def __init__(self, agents: Agents) -> None:
        self._agents = agents
        self._in_rules: set[str] = set()
        """The node attributes that rules, constraints and fencing levels use."""
        self._compared: set[str] = set()
        """The parameters and meta attributes with which rules compare a node attribute."""
        self._shared: set[str | None] = set()
        """The ids of the pairs and sets that are also used elsewhere."""

    def learn(self, cib: etree._Element) -> None:
        self._in_rules |= list_attributes_in_rules(cib)
        for expression in cib.iter("expression"):
            if expression.get("value-source") in ("param", "meta"):
                self._compared.add(expression.get("value", ""))
        references = cib.iter("nvpair", "instance_attributes", "meta_attributes")
        self._shared.update(filter(None, (each.get("id-ref") for each in references)))

    def includes(self, pair: etree._Element) -> bool:
        """Return whether somebody reads the value of this nvpair."""
        name, value = pair.get("name", ""), pair.get("value", "")
        values = pair.getparent()
        owner = None if values is None else values.getparent()
        if values is None or owner is None:
            return False
        if values.tag == "utilization" or name.startswith("vmferry-") or value in _NO_VALUES:
            return True
        if not self._shared.isdisjoint((pair.get("id"), values.get("id"))):
            return self._is_read_of_node(name) or self._is_read_of_resource(name, value, None)
        if owner.tag == "transient_attributes" and _SCORE.fullmatch(value):
            return True  # A measurement of an agent, such as `ping`. The history shows its changes.
        if owner.tag in ("node", "transient_attributes"):
            return self._is_read_of_node(name)
        if owner.tag in ("alert", "recipient"):
            return False
        if values.tag != "instance_attributes":
            return name in OF_PACEMAKER or name in self._compared
        return self._is_read_of_resource(name, value, owner)

    def _is_read_of_node(self, name: str) -> bool:
        if name in _OF_NODES or name in self._in_rules or name.startswith(_OF_NODES_BEGIN):
            return True
        # In a constraint with `rsc-pattern`, `%1` stands for a part of a resource's id.
        templates = (re.escape(each) for each in self._in_rules if "%" in each)
        return any(re.fullmatch(re.sub(r"%\d", ".*", each), name) for each in templates)

    def _is_read_of_resource(self, name: str, value: str, owner: etree._Element | None) -> bool:
        if name in OF_VMS or name in OF_PACEMAKER or name.startswith("pcmk_"):
            return True
        if name in self._compared or value in self._in_rules:
            return True  # A parameter that names an attribute tells which agent sets it.
        if owner is None or (kind := owner.get("type")) is None:
            # The agent is unknown here: this is a group, an operation, or the user of a template.
            return name in _OF_ANY_AGENT or name in self._agents.list_named_parameters()
        agent = ":".join(filter(None, (owner.get("class"), owner.get("provider"), kind)))
        of_type = OF_AGENTS.get(kind.partition("/")[0], ())
        return name in of_type or name in self._agents.list_named_parameters(agent)
