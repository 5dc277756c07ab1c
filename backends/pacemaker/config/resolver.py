"""The configuration in a CIB, with each value as the scheduler of its release sees it. Pure.

Sources: `complex.c` (templates, meta attributes, parameters) and `pe_actions.c` (operations) of
2.1.5 and 3.0.0. Meta attributes come from the resource with its template, then from its group or
clone, then from the defaults. The options of an operation come from its attributes, then from its
own sets, then from the defaults.
"""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy
from dataclasses import dataclass
from functools import cached_property

from lxml import etree

from backends.pacemaker.config.id_refs import IdIndex
from backends.pacemaker.config.node_attributes import current_attributes
from backends.pacemaker.config.nvpairs import (
    PossibleValues,
    Source,
    Values,
    unpack,
    unpack_over,
)
from backends.pacemaker.config.options import fences
from backends.pacemaker.config.rules import Agent, Node, Situation, Task
from backends.pacemaker.config.set_order import in_order
from backends.pacemaker.config.upgrade import Upgrade, is_older
from backends.pacemaker.dates import Clock, parse_duration, parse_interval
from backends.pacemaker.releases import Release, release_of
from backends.pacemaker.xml import primitives, truth

_PARENTS = ("group", "clone", "master", "bundle")
_PARAMETERS = "instance_attributes"
_FIRST_OPTIONS = "cib-bootstrap-options"
_CLUSTER_DELAY = "60s"


class ResolvedConfig:
    """The configuration of one CIB at one point in time."""

    def __init__(self, root: etree._Element, clock: Clock | None = None) -> None:
        self.release: Release = release_of(root)
        is_upgraded = self.release.upgrades_older_schemas and is_older(root)
        self.root = in_order(root) if is_upgraded else root
        self.clock = clock or Clock()
        self.tree = IdIndex(self.root)
        self._upgrade = Upgrade(self.tree) if is_upgraded else None
        self.source = self._source(self.tree)

    def _source(self, own: IdIndex) -> Source:
        return Source(self.tree, own, self._upgrade)

    def source_of(self, element: etree._Element) -> Source:
        """Where the references of a resource without a template are resolved."""
        alone = self.release.looks_in_the_resource_alone
        return self._source(IdIndex(element)) if alone else self.source

    def situation(
        self, agent: Agent | None = None, task: Task | None = None, node: Node | None = None
    ) -> Situation:
        return Situation(self.release, self.clock, agent, task, node)

    def values(self, parent: etree._Element | None, tag: str) -> Values:
        """The values of sets that do not belong to a resource."""
        into = PossibleValues()
        unpack(into, parent, tag, self.source, self.situation())
        return into.values

    @cached_property
    def options(self) -> Values:
        into, section = PossibleValues(), self.root.find("configuration/crm_config")
        situation, tag = self.situation(), "cluster_property_set"
        unpack(into, section, tag, self.source, situation, first=_FIRST_OPTIONS)
        return into.values

    @cached_property
    def ids(self) -> frozenset[str]:
        return frozenset(self.root.xpath("configuration//@id", smart_strings=False))  # type: ignore[arg-type]

    @cached_property
    def fences(self) -> bool | None:
        return fences(self.options, self.release)

    @cached_property
    def nodes(self) -> dict[str, Node]:
        """By name, with all attributes that rules can use."""
        return current_attributes(self.root, self.values, self.options)

    @cached_property
    def rsc_defaults(self) -> etree._Element | None:
        return self.root.find("configuration/rsc_defaults")

    @cached_property
    def op_defaults(self) -> etree._Element | None:
        return self.root.find("configuration/op_defaults")

    @cached_property
    def _templates(self) -> dict[str | None, etree._Element]:
        return {t.get("id"): t for t in self.root.iterfind("configuration/resources/template")}

    def primitives(self) -> Iterator[Primitive]:
        return map(self.primitive, primitives(self.root))

    def primitive(self, own: etree._Element) -> Primitive:
        template = self._templates.get(own.get("template"))
        if template is None:
            return Primitive(self, own, own, self.source_of(own))
        put_in = _with_template(own, template)
        return Primitive(self, own, put_in, self._source(IdIndex(put_in)))


def _with_template(own: etree._Element, template: etree._Element) -> etree._Element:
    """A resource merged with its template. Its own sets come after those of the template."""
    whole = deepcopy(template)
    whole.tag = "primitive"
    whole.tail = None
    whole.set("id", own.get("id", ""))
    inherited = whole.find("operations")
    for child in own.iterchildren("*"):
        whole.append(deepcopy(child))
    operations = own.find("operations")
    if inherited is not None and operations is not None:
        kept = {_op_key(op) for op in operations.iterchildren("*")}
        whole.findall("operations")[-1].extend(
            deepcopy(op) for op in inherited.iterchildren("*") if _op_key(op) not in kept
        )
        whole.remove(inherited)
    return whole


def _op_key(op: etree._Element) -> tuple[str | None, str]:
    role = op.get("role", "started").lower()
    return op.get("name"), "" if role in ("started", "unpromoted", "slave") else role


@dataclass(frozen=True)
class Primitive:
    """A primitive, merged with its template."""

    configured: ResolvedConfig
    own: etree._Element
    """The element in the CIB, without the template."""
    whole: etree._Element
    source: Source

    @property
    def id(self) -> str:
        return self.own.get("id", "")

    @property
    def agent(self) -> str:
        words = (self.whole.get(part) for part in ("class", "provider", "type"))
        return ":".join(word for word in words if word)

    @cached_property
    def parents(self) -> list[etree._Element]:
        """The group and the clone that contain it, the innermost first."""
        return list(self.own.iterancestors(*_PARENTS))

    @property
    def group(self) -> str | None:
        return next((each.get("id") for each in self.parents if each.tag == "group"), None)

    @property
    def clone(self) -> str | None:
        return next((p.get("id") for p in self.parents if p.tag in ("clone", "master")), None)

    @cached_property
    def _kind(self) -> Agent:
        return _agent(self.whole)

    def meta(self) -> Values:
        return self._meta(self.whole, self.source, self.parents).values

    def clone_meta(self) -> Values:
        """The meta attributes of its clone; none if it is not cloned."""
        if self.clone is None:
            return Values()
        clone = self.parents[-1]
        return self._meta(clone, self.configured.source_of(clone), []).values

    def own_meta(self) -> Values:
        """The meta attributes that are set on the resource itself, not on its template, its group
        or the defaults."""
        into = PossibleValues()
        situation = self.configured.situation(self._kind)
        source = self.configured.source_of(self.own)
        unpack(into, self.own, "meta_attributes", source, situation)
        return into.values

    def _meta(
        self, element: etree._Element, source: Source, parents: list[etree._Element]
    ) -> PossibleValues:
        """If neither the element nor the defaults set a value, that of its group or clone applies,
        with the defaults for that kind of element."""
        into, above = PossibleValues(), PossibleValues()
        situation = self.configured.situation(_agent(element))
        unpack(into, element, "meta_attributes", source, situation)
        for parent in parents:
            source_above = self.configured.source_of(parent)
            unpack(above, parent, "meta_attributes", source_above, situation)
        into.put_below(above)
        defaults = self.configured.rsc_defaults
        unpack(into, defaults, "meta_attributes", self.configured.source, situation)
        if parents:
            nearest = parents[0]
            source_above = self.configured.source_of(nearest)
            into.put_below(self._meta(nearest, source_above, parents[1:]))
        return into

    def parameters(self, operation: str | None = None) -> Values:
        """The parameters that are the same on every node. All others are unknown. They can differ
        only if a set has a rule, so only then is each node checked. Those on the `operation`
        override those of the resource."""
        nodes = self.configured.nodes.values() if self.hangs_on_rules(operation) else ()
        found = [self.parameters_on(node, operation) for node in nodes]
        if not found:
            return self.parameters_on(None, operation)
        names = {name for each in found for name in (*each, *each.unsure)}
        alike = {
            name
            for name in names
            if not any(name in each.unsure for each in found)
            and len({each.get(name) for each in found}) == 1
        }
        known = {name: found[0][name] for name in sorted(alike) if name in found[0]}
        return Values(known, names - alike)

    def parameters_on(self, node: Node | None, operation: str | None = None) -> Values:
        into, situation = PossibleValues(), self.configured.situation(node=node)
        for element, source in self._set_for(operation):
            unpack(into, element, _PARAMETERS, source, situation)
        return into.values

    def has_parameters_on(self, operation: str) -> bool:
        entry = self.entry(operation)
        return entry is not None and entry.find(_PARAMETERS) is not None

    def _set_for(self, operation: str | None) -> list[tuple[etree._Element, Source]]:
        if operation is None or (entry := self.entry(operation)) is None:
            return self._set_on
        return [(entry, self._source_of_operations), *self._set_on]

    def hangs_on_rules(self, operation: str | None = None) -> bool:
        situation = self.configured.situation()
        return any(
            nvset.find("rule") is not None
            for element, source in self._set_for(operation)
            for nvset, _ in source.sets(element, _PARAMETERS, situation)
        )

    @cached_property
    def _set_on(self) -> list[tuple[etree._Element, Source]]:
        """The elements that can set its parameters, the nearest first."""
        found = [(self.whole, self.source)]
        found += [(parent, self.configured.source_of(parent)) for parent in self.parents]
        defaults = self.configured.rsc_defaults
        return found if defaults is None else [*found, (defaults, self.configured.source)]

    def utilization(self) -> Values:
        into = PossibleValues()
        unpack(into, self.whole, "utilization", self.source, self.configured.situation())
        into.put("vmferry-temporary", "#default")  # It is only a marker; see `cib/end_dates.py`.
        return into.values

    def operation(self, name: str) -> Values:
        """The options of an operation. If several recurring operations have this name, the first
        one counts."""
        into, op = PossibleValues(), self.entry(name)
        if op is None and self.configured.op_defaults is None:
            return into.values
        recurs = parse_duration(op.get("interval")) if op is not None else None
        situation = self.configured.situation(self._kind, Task(name, recurs or 0.0))
        tag, defaults = "meta_attributes", self.configured.op_defaults
        if situation.release.lets_first_operation_set_win:
            unpack(into, defaults, tag, self.configured.source, situation)
            if op is not None:
                unpack_over(into, op, tag, self._source_of_operations, situation)
        elif op is not None:
            unpack(into, op, tag, self._source_of_operations, situation)
        for key, said in op.items() if op is not None else ():
            into.put(str(key), str(said), overwrite=True)
        if not situation.release.lets_first_operation_set_win:
            unpack(into, defaults, tag, self.configured.source, situation)
        values = into.values
        if situation.release.takes_no_timeout and parse_duration(values.get("timeout")) == 0:
            delay = self.configured.options.get("cluster-delay", _CLUSTER_DELAY)
            return Values({**values, "timeout": delay}, values.unsure)
        return values

    def operation_names(self) -> list[str]:
        return [op.get("name", "") for op in self.entries]

    def monitor_interval_s(self) -> float | None:
        """Return how often an enabled monitor recurs while the resource runs; `None` if never."""
        intervals = (
            parse_interval(op.get("interval"))
            for op in self.entries
            if op.get("name") == "monitor" and op.get("role") != "Stopped" and self._is_enabled(op)
        )
        return min(filter(None, intervals), default=None)

    def _is_enabled(self, op: etree._Element) -> bool:
        said = op.get("enabled")
        if said is None and len(op):
            said = self.configured.values(op, "meta_attributes").get("enabled")
        return truth(said) is not False

    def is_monitored(self) -> bool:
        return self.monitor_interval_s() is not None

    def operation_id(self, name: str) -> str | None:
        """The id of the resource's own operation; `None` if it has none, or if its operations are
        shared."""
        op = self._own_by_name.get(name)
        return op.get("id") if op is not None else None

    @cached_property
    def _own_by_name(self) -> dict[str | None, etree._Element]:
        return _first_by_name(self.own.findall("operations/op"))

    @cached_property
    def _entries_by_name(self) -> dict[str | None, etree._Element]:
        return _first_by_name(self.entries)

    @cached_property
    def _source_of_operations(self) -> Source:
        """If the list of operations is a reference, it is in the CIB, even if the resource has a
        template."""
        listed = self.whole.find("operations")
        shared = listed is not None and listed.get("id-ref") is not None
        return self.configured.source if shared else self.source

    @cached_property
    def entries(self) -> list[etree._Element]:
        listed = self.whole.find("operations")
        if listed is None:
            return []
        resolved = self.configured.tree.resolved(listed)
        return resolved.findall("op") if resolved is not None else []

    def entry(self, name: str) -> etree._Element | None:
        """The `op` element of the resource or its template. Pacemaker uses an operation called
        `migrate` for both migrate_to and migrate_from."""
        entries = self._entries_by_name
        return entries.get(name, entries.get("migrate") if name in _MIGRATING else None)


_MIGRATING = ("migrate_to", "migrate_from")


def _first_by_name(ops: list[etree._Element]) -> dict[str | None, etree._Element]:
    """The first operation of each name. Only a monitor counts if it has an interval."""
    return {
        name: op
        for op in reversed(ops)
        if (name := op.get("name")) == "monitor" or not parse_duration(op.get("interval"))
    }


def _agent(element: etree._Element) -> Agent:
    return Agent(element.get("class"), element.get("provider"), element.get("type"))


def members_before(primitive: Primitive) -> Iterator[str]:
    """The members before it in its group, the nearest first."""
    if primitive.group is not None:
        for each in primitive.own.itersiblings("primitive", preceding=True):
            yield each.get("id", "")
