"""How the settings of a VM can be changed, given the current CIB. Pure."""

from __future__ import annotations

from itertools import count

from lxml import etree

from backends.model.vm_settings import PORT_PARAMETERS, Options, VMSettings, checksum_of, read_route
from backends.pacemaker.agents import Agents
from backends.pacemaker.cib.records import PREFIX, list_ordinary_sets, records_of
from backends.pacemaker.config.nvpairs import INFINITY, Values, score_of
from backends.pacemaker.config.resolver import Primitive
from backends.pacemaker.dates import parse_interval
from backends.pacemaker.xml import number

MAINTENANCE = "maintenance"
_OF_MIGRATIONS = ("migrat", "remoteuri")
_ATTRIBUTES = frozenset({"timeout", "on-fail", "enabled", "record-pending", "role", "start-delay"})
"""The attributes that `resources.rng` allows on an operation, in addition to its name and
interval."""


def read_parameters(primitive: Primitive, given: Values, agents: Agents) -> Values:
    """The resource's parameters `given` under VirtualDomain's names. Those of migrations are as the
    agent gets them for `migrate_to`."""
    own = agents.parameters(primitive.agent, given)
    if not primitive.has_parameters_on("migrate_to"):
        return Values(own, given.unsure)
    overridden = primitive.parameters("migrate_to")
    sent = agents.parameters(primitive.agent, overridden)
    known = {name: value for name, value in own.items() if not name.startswith(_OF_MIGRATIONS)}
    known |= {name: value for name, value in sent.items() if name.startswith(_OF_MIGRATIONS)}
    return Values(known, given.unsure | overridden.unsure)


def settings(primitive: Primitive, given: Values, parameters: Values) -> VMSettings:
    """All settings except `unprobed_nodes`, which comes from the constraints. `given` and
    `parameters`: see `read_parameters`."""
    entry = primitive.entry("migrate_to")
    is_tunable = (
        primitive.agent.endswith(":VirtualDomain")
        and "migrate_options" not in parameters.unsure
        and (entry is None or all(map(_yields, entry.iterfind("instance_attributes"))))
    )
    return VMSettings(
        maintenance_in_the_way=_maintenance_in_the_way(primitive.own),
        migrate_to=own_operation(primitive, "migrate_to"),
        migrate_from=own_operation(primitive, "migrate_from"),
        migration_downtime_ms=max(0, number(parameters.get("migration_downtime")) or 0) or None,
        migrate_options=parameters.get("migrate_options", "") if is_tunable else None,
        route=read_route(parameters),
        has_unsure_route=_has_unsure_route(parameters),
        forgets_failures=bool(parse_interval(primitive.meta().get("failure-timeout"))),
        monitor_interval_s=primitive.monitor_interval_s(),
        parameters_checksum=checksum_of(given),
        blocks_for_now=any(
            setting.name == "on-fail"
            for record in records_of(primitive.own)
            for setting in record.settings
        ),
    )


def _has_unsure_route(parameters: Values) -> bool:
    """`remoteuri` counts only with a suffix, where it changes what `%n` stands for."""
    if parameters.get("migration_network_suffix") and "remoteuri" in parameters.unsure:
        return True
    return any(name in parameters.unsure for name in PORT_PARAMETERS)


def _yields(parameters: etree._Element) -> bool:
    """Whether the tuning of a move would override this set, which is no such tuning itself."""
    is_own = not parameters.get("id", PREFIX).startswith(PREFIX)
    return is_own and score_of(parameters.get("score")) != INFINITY


def _maintenance_in_the_way(own: etree._Element) -> tuple[str, ...]:
    """The ids of values that keep a command from setting maintenance reliably. If several sets of
    the resource contain it, `crm_resource` exits with 109. If a set has a rule, its value counts
    only while that rule holds. The sets of records are tidied before each write."""
    sets = list_ordinary_sets(own)
    pairs = [p for each in sets for p in each.iterfind("nvpair") if p.get("name") == MAINTENANCE]
    ruled = any(pair.getparent().find("rule") is not None for pair in pairs)  # type: ignore[union-attr]
    return tuple(pair.get("id", "") for pair in pairs) if ruled or len(pairs) > 1 else ()


def own_operation(primitive: Primitive, name: str) -> Options | None:
    """The attributes to start from when one option of the operation `name` is to be changed.

    If the resource has this operation, its id is enough, because `cibadmin --modify` keeps the
    other options. Otherwise a new operation is needed. It replaces the template's operation
    completely, so it starts with all options of that. `None` if these cannot be written as
    attributes, or if the resource's operations are a shared reference.
    """
    own = primitive.operation_id(name)
    if own is not None:
        return (("id", own),)
    operations = primitive.own.find("operations")
    if operations is not None and operations.get("id-ref") is not None:
        return None
    known = {"id": _new_id(primitive, name), "name": name, "interval": "0s"}
    entry = primitive.entry(name)
    if entry is not None:
        if entry.find("instance_attributes") is not None or entry.find(".//rule") is not None:
            return None
        for pair in entry.iterfind("meta_attributes/nvpair"):
            if pair.get("name") not in _ATTRIBUTES or pair.get("value") is None:
                return None
            known[pair.get("name", "")] = pair.get("value", "")
        if any(each.get("id-ref") is not None for each in entry.iter("*")):
            return None
        known |= {str(k): str(v) for k, v in entry.attrib.items() if k not in ("id", "name")}
    return tuple(known.items())


def _new_id(primitive: Primitive, name: str) -> str:
    """The id that `pcs` would use, with a number if it is taken."""
    taken = primitive.configured.ids
    first = f"{primitive.id}-{name}-interval-0s"
    return next(
        each for n in count(1) if (each := first if n == 1 else f"{first}-{n}") not in taken
    )
