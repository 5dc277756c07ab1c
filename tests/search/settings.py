"""The cluster's configuration, and which part of it each command is there to change."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date
from xml.etree.ElementTree import Element, fromstring

from search.calls import Command

Setting = tuple[str, str, str]
"""Whose it is, its name and its value."""

_OWNERS = ("primitive", "group", "clone", "node")
_ON = ("on", "true")
_ATTRIBUTES = {
    "start": {"target-role"},
    "stop": {"target-role"},
    "restart": {"target-role"},
    "maintenance": {"maintenance", "maintenance-mode"},
    "manage": {"is-managed"},
    "unmanage": {"is-managed"},
    "evacuate": {"standby"},
    "unstandby": {"standby"},
    "rolling-reboot": {"standby"},
    "shutdown-cluster": {"target-role", "vmferry-shutdown"},
    "start-cluster": {"target-role", "vmferry-shutdown"},
}
"""The attributes that each command is there to change. It has to leave all others as they were."""
_RESHAPING = ("fix", "adopt", "release")
"""These may change anything about their own VM."""


@dataclass(frozen=True, order=True)
class Constraint:
    id: str
    resources: tuple[str, ...]
    node: str = ""
    """The node that a location constraint names, in a rule or not."""
    is_ban: bool = False
    has_expired: bool = False
    content: str = ""


@dataclass(frozen=True)
class Configuration:
    settings: frozenset[Setting] = frozenset()
    constraints: frozenset[Constraint] = frozenset()
    """As they are in the CIB."""
    own_constraints: frozenset[Constraint] = frozenset()
    """Those of the site: what is left when all of vmferry's records are reverted."""
    vms: frozenset[str] = frozenset()
    groups: Mapping[str, str] = field(default_factory=dict)
    """The group of each resource that has one."""

    def owners(self, name: str, *values: str) -> list[str]:
        """Return who has this attribute with one of these values, by default a true one."""
        wanted = [value.lower() for value in values] or _ON
        return sorted(
            {own for own, key, value in self.settings if key == name and value.lower() in wanted}
        )

    @property
    def recorded(self) -> set[str]:
        """The resources with a record of temporary settings."""
        return {owner for owner, name, _ in self.settings if name == "vmferry-run"}

    @property
    def is_shut_down(self) -> bool:
        return any(name == "vmferry-shutdown" for _, name, _ in self.settings)

    def is_in_maintenance(self, name: str) -> bool:
        return name in self.owners("maintenance") or bool(self.owners("maintenance-mode"))

    def find_cli_constraints(self, vm: str) -> list[Constraint]:
        """Return the bans and preferences that `crm_resource` sets, of this VM and its group."""
        names = {vm, self.groups.get(vm)}
        return sorted(
            each
            for each in self.constraints
            if each.id.startswith("cli-") and names.intersection(each.resources)
        )


def read_configuration(configuration: Element) -> Configuration:
    constraints = frozenset(map(_read_constraint, configuration.find("constraints")))
    return Configuration(
        frozenset(_read_settings(configuration, "cluster")),
        constraints,
        _revert_records(configuration, constraints),
        frozenset(
            each.get("id")
            for each in configuration.iter("primitive")
            if each.get("type") == "VirtualDomain" or each.get("template")
        ),
        {
            member.get("id"): group.get("id")
            for group in configuration.iter("group")
            for member in group.findall("primitive")
        },
    )


def find_changes(
    before: Configuration,
    after: Configuration,
    command: Command,
    places: Mapping[str, Sequence[str]],
    *,
    unfinished: bool = False,
) -> Iterator[str]:
    """Name each change that is not the command's purpose. `places`: where the guests are now."""
    if not unfinished:
        for owner in sorted(after.recorded - before.recorded):
            yield f"a record is left on {owner}"
    if command.verb == "undo":
        return  # Its goal says what the configuration has to be.
    reshaped = set(command.names) if command.verb in _RESHAPING else set()
    reshaped |= {before.groups[vm] for vm in reshaped if vm in before.groups}
    skipped = before.recorded | after.recorded | reshaped
    for setting in sorted(before.settings ^ after.settings):
        owner, name, _ = setting
        if owner not in skipped and name not in _ATTRIBUTES.get(command.verb, ()):
            yield f"{'left behind' if setting in after.settings else 'removed'} {' '.join(setting)}"
    for constraint in sorted(before.own_constraints ^ after.own_constraints):
        is_new = constraint in after.own_constraints
        if reshaped.intersection(constraint.resources) or (constraint.has_expired and not is_new):
            continue
        vms = [
            vm
            for vm in command.names
            if constraint.id.startswith("cli-")
            and {vm, before.groups.get(vm)}.intersection(constraint.resources)
        ]
        if not any(_is_purpose(constraint, command, places.get(vm, ()), is_new) for vm in vms):
            yield f"{'left behind' if is_new else 'removed'} {constraint.id} ({constraint.content})"


def _is_purpose(
    constraint: Constraint, command: Command, place: Sequence[str], is_new: bool
) -> bool:
    """Return whether the command is there to add or remove this constraint of its own VM."""
    names_its_node = constraint.node == command.node
    match command.verb:
        case "clear":
            return not is_new
        case "abort":
            return not is_new and not constraint.is_ban
        case "ban":
            return names_its_node and (constraint.is_ban or not is_new)
        case "move" if command.node not in place:
            return False  # A move that has not happened changes nothing.
        case "move" | "prefer" if is_new:
            return names_its_node and not constraint.is_ban
        case "move" | "prefer":
            return names_its_node or not constraint.is_ban
    return False


def _read_settings(element: Element, owner: str) -> Iterator[Setting]:
    if element.tag in _OWNERS:
        owner = element.get("uname") or element.get("id")
    elif element.tag == "nvpair" and element.get("name") != "last-lrm-refresh":
        yield owner, element.get("name"), element.get("value")
    elif element.tag == "op":
        yield from (
            (owner, f"{element.get('name')} {key}", value) for key, value in element.items()
        )
    for child in element:
        if child.tag != "utilization" or not _sets_own_utilization(element):
            yield from _read_settings(child, owner)


def _sets_own_utilization(element: Element) -> bool:
    """By default, VirtualDomain writes its guest's size to the CIB."""
    is_off = element.find("*/nvpair[@name='autoset_utilization_cpu'][@value='false']") is not None
    return element.get("type") == "VirtualDomain" and not is_off


def _read_constraint(element: Element) -> Constraint:
    attributes = [pair for each in element.iter() for pair in sorted(each.items())]
    values = dict(attributes)
    resources = [values[key] for key in ("rsc", "with-rsc", "first", "then") if key in values]
    resources += (each.get("id") for each in element.iter("resource_ref"))
    by_rule = element.find(".//expression[@attribute='#uname']")
    return Constraint(
        element.get("id"),
        tuple(resources),
        node=element.get("node", "") if by_rule is None else by_rule.get("value"),
        is_ban=element.tag == "rsc_location" and values.get("score") == "-INFINITY",
        has_expired=values.get("end", "9")[:10] < date.today().isoformat(),
        content=" ".join(f"{key}={value}" for key, value in attributes if key != "id"),
    )


def _is_ban_of_a_move(constraint: Constraint, vm: str) -> bool:
    """A move bans its VM from a node that it prefers with INFINITY, and marks that ban so."""
    is_marked = "resource-discovery=always" in constraint.content
    return is_marked and constraint.id.startswith(f"cli-ban-{vm}-on-")


def _revert_records(
    configuration: Element, constraints: frozenset[Constraint]
) -> frozenset[Constraint]:
    """Take the constraints back as `docs/records.md` tells an operator to."""
    by_id = {each.id: each for each in constraints if not each.id.startswith("vmferry-")}
    for owner, name, _ in _read_settings(configuration, "cluster"):
        if name == "vmferry-prefers":
            by_id.pop(f"cli-prefer-{owner}", None)
            for each in constraints:
                if _is_ban_of_a_move(each, owner):
                    by_id.pop(each.id, None)
    for pair in configuration.iterfind(".//nvpair[@name='vmferry-displaced']"):
        displaced = _read_constraint(fromstring(pair.get("value")))
        by_id[displaced.id] = displaced
    return frozenset(by_id.values())
