"""What changed in the configuration from one recorded input to the next, in words. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from copy import deepcopy

from lxml import etree
from msgspec import Struct

from backends.analysis.constraints import has_expired, is_move_constraint
from backends.history.inputs.transition import TransitionInput
from backends.history.timeline.patch import Change, Part, PathPart, section
from backends.model.author import Author
from backends.model.cluster import Constraint, ConstraintKind
from backends.model.commands.constraint_commands import serialize_order_id
from backends.model.event_kind import EventKind
from backends.model.replace import replace
from backends.model.timeline import Entry, Severity
from backends.pacemaker.cib import end_dates, records
from backends.pacemaker.cib.editor import without_temporary_settings
from backends.pacemaker.cib.locations import is_cli_constraint
from backends.pacemaker.cib.parser import VMResource
from backends.pacemaker.config.nvpairs import INFINITY, score_of
from backends.pacemaker.secrets import mask_value
from backends.pacemaker.xml import parse

UTILIZATION = "utilization"
_OWNERS = ("primitive", "group", "clone", "master", "bundle", "template", "op")
_KINDS = {
    "instance_attributes": "parameter",
    "meta_attributes": "meta attribute",
    "utilization": "utilization",
}
_OF_PACEMAKER = frozenset({"last-lrm-refresh", "dc-version", "have-watchdog", "cluster-name"})
"""Options that Pacemaker or a tool writes by itself. They decide nothing."""
_MOST_TOLD = 3


def configuration_changes(
    before: TransitionInput, after: TransitionInput, author: Author | None
) -> Iterator[Change]:
    """`author`: who changed the configuration last; `None` if that was Pacemaker itself."""
    if before.configuration == after.configuration:
        return
    old, new = (parse(each.configuration, "a recorded input") for each in (before, after))
    yield from _Configurations(before, after, author, old, new).changes()


class _Setting(Struct, frozen=True):
    """`owner`: the resource. `kind` is empty for an attribute of an `op` element."""

    owner: str
    kind: str
    name: str
    operation: str | None = None

    @property
    def label(self) -> str:
        name = f"{self.kind} {self.name}" if self.kind else self.name
        return f"{name} of {self.operation}" if self.operation else name


class _Configurations(Struct, frozen=True):
    """`old` and `new`: the configurations of the two inputs."""

    before: TransitionInput
    after: TransitionInput
    author: Author | None
    old: etree._Element
    new: etree._Element

    def changes(self) -> Iterator[Change]:
        yield from self._options()
        yield from self._other_sections()
        yield from self._nodes()
        yield from self._constraints()
        if self.before.maintenance is not self.after.maintenance:
            over = not self.after.maintenance
            word = "taken out of" if over else "put in"
            kind = EventKind.MAINTENANCE_OVER if over else EventKind.MAINTENANCE
            text = f"the whole cluster was {word} maintenance mode"
            part = self._option("maintenance-mode")
            yield self.change(text, part, kind=kind, severity=Severity.WARNING)
        yield from self._resources()

    def change(
        self,
        text: str,
        *parts: Part,
        kind: EventKind = EventKind.CONFIGURATION,
        severity: Severity = Severity.NEUTRAL,
        vm: str | None = None,
        node: str | None = None,
        reason: str | None = None,
        detail: str = "",
        constraints: tuple[str, ...] = (),
        quiet: bool = False,
        is_temporary: bool = False,
        is_reversal: bool = False,
    ) -> Change:
        at = self.after.at
        entry = Entry(at, kind, severity, text, vm, node, author=self.author, reason=reason)
        entry = replace(entry, is_temporary=is_temporary or is_reversal, is_reversal=is_reversal)
        return Change(replace(entry, detail=detail, constraints=constraints), parts, quiet=quiet)

    def _options(self) -> Iterator[Change]:
        old, new = _values(self.old.find("crm_config")), _values(self.new.find("crm_config"))
        for name, was, now in _different(old, new):
            if name not in _OF_PACEMAKER and name != "maintenance-mode":
                text = f"the cluster option {name} was {self._became(name, was, now)}"
                yield self.change(text, self._option(name))

    def _became(self, name: str, *values: str | None) -> str:
        """Like `_set`, without secrets."""
        return _set(*(each and mask_value(name, each) for each in values))

    def _option(self, name: str) -> Part:
        """Where a cluster option is set."""
        pair = next(
            each
            for root in (self.new, self.old)
            for each in root.iterfind("crm_config/*/nvpair")
            if each.get("name") == name
        )
        own = next(pair.iterancestors("cluster_property_set"))
        within = PathPart("cluster_property_set", "id", own.get("id", ""))
        return section("crm_config", within, PathPart("nvpair", "name", name))

    def _other_sections(self) -> Iterator[Change]:
        for name, what in (
            ("rsc_defaults", "resource default"),
            ("op_defaults", "operation default"),
        ):
            old, new = self.old.find(name), self.new.find(name)
            if not _same(old, new):
                differ = _different(_values(old), _values(new))
                phrases = [
                    f"the {what} {each} was {self._became(each, was, now)}"
                    for each, was, now in differ
                ]
                yield self.change(
                    _join_phrases(phrases) or f"the {what}s were changed", section(name)
                )
        for name in ("tags", "acls", "alerts", "fencing-topology"):
            if not _same(self.old.find(name), self.new.find(name)):
                yield self.change("the configuration was changed", section(name), detail=name)

    def _nodes(self) -> Iterator[Change]:
        """Capacities, and nodes that were added or removed. States and attributes are compared
        elsewhere."""
        for name, old, new in _pairs(self.old.find("nodes"), self.new.find("nodes"), "uname"):
            part = section("nodes", PathPart("node", "uname", name))
            if old is None or new is None:
                verb = "added" if old is None else "removed"
                yield self.change(f"the node {name} was {verb}", part, node=name)
                continue
            had, has = (_values(each.find(UTILIZATION)) for each in (old, new))
            said = [f"{now or 'nothing'} of {key}" for key, _, now in _different(had, has)]
            if said:
                text, detail = f"the capacity of {name} was changed", " and ".join(said)
                yield self.change(
                    text, part, kind=EventKind.CAPACITY, node=name, detail=detail, quiet=True
                )

    def _constraints(self) -> Iterator[Change]:
        old = {each.id: each for each in self.before.cib.constraints}
        new = {each.id: each for each in self.after.cib.constraints}
        for name, constraint in new.items():
            if name not in old or (old[name].node, old[name].kind) != (
                constraint.node,
                constraint.kind,
            ):
                yield self._set(constraint)
        for name, constraint in old.items():
            if name not in new:
                yield self._cleared(constraint)
        old_section, new_section = self.old.find("constraints"), self.new.find("constraints")
        for name, was, now in _pairs(old_section, new_section, "id"):
            if not is_cli_constraint(name):
                verb = "added" if was is None else "removed" if now is None else "changed"
                element = now if now is not None else was
                assert element is not None
                vm = element.get("rsc")
                vm = vm if any(vm == each.id for each in self.after.cib.vms) else None
                yield self.change(
                    f"the constraint {name} was {verb}",
                    _constraint(name),
                    kind=EventKind.CONSTRAINT,
                    vm=vm,
                    detail=_constraint_text(element),
                    is_temporary=name == serialize_order_id(element.get("then", "")),
                )

    def _set(self, constraint: Constraint) -> Change:
        ban = constraint.direction is ConstraintKind.BAN
        verb, kind = ("banned from", EventKind.BAN) if ban else ("told to run on", EventKind.PREFER)
        severity = Severity.WARNING if ban else Severity.NEUTRAL
        text = f"{constraint.vm} was {verb} {constraint.node}"
        if has_expired(constraint, self.after.at):
            kind, severity = EventKind.CONSTRAINT, Severity.NEUTRAL
            text = f"a constraint on {constraint.vm} was set, but had already expired"
        ids, vm, node = [constraint.id], constraint.vm, constraint.node
        for each in self.after.cib.move_bans:
            if each.vm == vm and not ban:
                text += f", and banned from {each.node} for that move"
                ids.append(each.id)
        moved = [(r.resource, r.prefers) for r in self.after.cib.records if r.prefers]
        displaced = [(r.resource, r.displaced.node) for r in self.before.cib.records if r.displaced]
        return self.change(
            text,
            *map(_constraint, ids),
            constraints=tuple(ids),
            kind=kind,
            severity=severity,
            vm=vm,
            node=node,
            is_temporary=not ban and (vm, node) in moved,
            is_reversal=not ban and (vm, node) in displaced,
        )

    def _cleared(self, constraint: Constraint) -> Change:
        """The entry has the node that the constraint named, and the constraint's id as `reason`."""
        name, vm, node = constraint.id, constraint.vm, constraint.node
        is_own = is_move_constraint(constraint, self.before.cib.records, self.after.cib.records)
        return self.change(
            f"a constraint on {vm} was removed",
            _constraint(name),
            kind=EventKind.CLEARED,
            vm=vm,
            node=node,
            reason=name,
            constraints=(name,),
            is_reversal=is_own,
        )

    def _resources(self) -> Iterator[Change]:
        was = {vm.id: vm for vm in self.before.cib.vms}
        now = {vm.id: vm for vm in self.after.cib.vms}
        for top, old, new in _pairs(self.old.find("resources"), self.new.find("resources"), "id"):
            part = section("resources", PathPart("*", "id", top))
            inside = _ids(old) | _ids(new)
            if not inside & (was.keys() | now.keys()) and (old is None or new is None):
                verb = "added" if old is None else "removed"
                yield self.change(f"the resource {top} was {verb}", part)
                continue
            yield from self._vms(inside, was, now, part)
            yield from self._settings(old, new, now, part)

    def _vms(
        self,
        inside: Iterable[str],
        was: Mapping[str, VMResource],
        now: Mapping[str, VMResource],
        part: Part,
    ) -> Iterator[Change]:
        """Changes of VMs that have kinds of their own."""
        for name in sorted(inside):
            old, new = was.get(name), now.get(name)
            if old is None and new is not None:
                yield self.change(f"{name} was added", part, kind=EventKind.VM_ADDED, vm=name)
            elif new is None and old is not None:
                text = f"{name} was removed from the configuration"
                warning = Severity.WARNING
                yield self.change(text, part, kind=EventKind.VM_REMOVED, severity=warning, vm=name)
            elif old is not None and new is not None:
                yield from self._vm(old, new, part)

    def _vm(self, old: VMResource, new: VMResource, part: Part) -> Iterator[Change]:
        name, warning = new.id, Severity.WARNING
        if old.maintenance is not new.maintenance:
            word = "put in" if new.maintenance else "taken out of"
            text = f"{name} was {word} maintenance mode"
            was_held, is_held = _is_held(self.before, old), _is_held(self.after, new)
            yield self.change(
                text,
                part,
                kind=EventKind.VM_MAINTENANCE,
                severity=warning,
                vm=name,
                is_temporary=is_held and not was_held,
                is_reversal=was_held and not is_held,
            )
        if old.target_role != new.target_role:
            text = f"the target role of {name} was set to {new.target_role or 'its default'}"
            yield self.change(text, part, kind=EventKind.TARGET_ROLE, severity=warning, vm=name)
        if old.utilization != new.utilization and self.after.cib.obstacles.capacity:
            text = f"{name} {_needs(dict(old.utilization), dict(new.utilization))}"
            yield self.change(text, part, kind=EventKind.UTILIZATION, vm=name)

    def _settings(
        self,
        old: etree._Element | None,
        new: etree._Element | None,
        vms: Mapping[str, VMResource],
        part: Part,
    ) -> Iterator[Change]:
        """All other changes of resources that are there before and after."""
        if old is None or new is None:
            return
        phrases: dict[str, list[str]] = {}
        tuned: set[str] = set()
        around = {e.get("id") for e in new.iter(*_OWNERS) if _ids(e) & vms.keys()}
        lasting = self._list_lasting(old, new)
        changed_for_good: set[str] = set()
        differences = _different(_settings(old), _settings(new))
        for setting, was, now in sorted(differences, key=lambda each: each[0] not in lasting):
            owner = setting.owner
            if not self._is_told_otherwise(setting, of_vm=owner in around):
                if setting in lasting:
                    changed_for_good.add(owner)
                phrases.setdefault(owner, []).append(
                    f"its {setting.label} was {self._became(setting.name, was, now)}"
                )
                if setting.operation in ("migrate_to", "migrate_from"):
                    tuned.add(owner)
        for owner, said in phrases.items():
            vm = owner if owner in vms else None
            text, detail = f"the configuration of {owner} was changed", _join_phrases(said)
            if owner not in changed_for_good and _begins_restart(self.before, self.after, owner):
                text = f"vmferry kept {owner} from migrating live, which would have harmed it"
                detail = ""
            change = self.change(
                text, part, vm=vm, detail=detail, is_temporary=owner not in changed_for_good
            )
            yield replace(change, entry=replace(change.entry, is_of_migration=owner in tuned))

    def _list_lasting(self, old: etree._Element, new: etree._Element) -> set[_Setting]:
        """Return the settings that differ even without what vmferry has set temporarily."""
        if self.before.cib.records or self.after.cib.records:
            old, new = without_temporary_settings(old), without_temporary_settings(new)
        return {key for key, _, _ in _different(_settings(old), _settings(new))}

    def _is_told_otherwise(self, setting: _Setting, *, of_vm: bool) -> bool:
        """`of_vm`: whether it is a setting of a VM or of what contains one. Some of these have
        entries of their own."""
        if setting.kind == UTILIZATION:  # if the cluster ignores it, it changes nothing
            return of_vm or not self.after.cib.obstacles.capacity
        own = setting.name in ("target-role", "maintenance") and not setting.operation
        return of_vm and own and setting.kind == _KINDS["meta_attributes"]


def _is_held(recorded: TransitionInput, vm: VMResource) -> bool:
    """Return whether vmferry has put the VM or its group into maintenance mode temporarily."""
    held = {each.resource for each in recorded.cib.records if each.maintenance}
    return vm.id in held or vm.group in held


def _begins_restart(before: TransitionInput, after: TransitionInput, vm: str) -> bool:
    return is_kept_from_migrating(after, vm) and not is_kept_from_migrating(before, vm)


def is_kept_from_migrating(recorded: TransitionInput, vm: str) -> bool:
    """Return whether the VM's `allow-migrate=false` is a temporary setting of vmferry."""
    return any(each.resource == vm and each.forbids_migration for each in recorded.cib.records)


def _constraint(name: str) -> Part:
    return section("constraints", PathPart("*", "id", name))


def _ids(top: etree._Element | None) -> set[str]:
    return set() if top is None else {each.get("id", "") for each in top.iter("primitive")}


def _values(parent: etree._Element | None) -> dict[str, str]:
    pairs = parent.iter("nvpair") if parent is not None else ()
    return {pair.get("name") or "": pair.get("value") or "" for pair in pairs}


def _settings(top: etree._Element) -> dict[_Setting, str]:
    """Return all settings of a resource and of those inside it, with their values."""
    found: dict[_Setting, str] = {}
    end_dates.remove_holders(top := deepcopy(top))
    for pair in top.iter("nvpair"):
        owner = next(pair.iterancestors(*_OWNERS), top)
        kind = next((_KINDS[e.tag] for e in pair.iterancestors(*_KINDS)), "setting")
        name = pair.get("name") or ""
        if name.startswith(records.PREFIX) and owner.tag != "op":
            continue  # what a record describes is told by itself
        operation = None
        if owner.tag == "op":
            operation = owner.get("name")
            owner = next(owner.iterancestors(*_OWNERS[:-1]), top)
        found[_Setting(owner.get("id", ""), kind, name, operation)] = pair.get("value") or ""
    for op in top.iter("op"):
        owner = next(op.iterancestors(*_OWNERS[:-1]), top)
        for key, value in map(_texts, op.attrib.items()):
            if key not in ("id", "name"):
                found[_Setting(owner.get("id", ""), "", key, op.get("name"))] = value
    return found


def _texts(pair: tuple[object, object]) -> tuple[str, str]:
    return str(pair[0]), str(pair[1])


def _different[Key](
    old: Mapping[Key, str], new: Mapping[Key, str]
) -> Iterator[tuple[Key, str | None, str | None]]:
    for key in dict.fromkeys([*old, *new]):
        if old.get(key) != new.get(key):
            yield key, old.get(key), new.get(key)


def _pairs(
    old: etree._Element | None, new: etree._Element | None, key: str
) -> Iterator[tuple[str, etree._Element | None, etree._Element | None]]:
    """The children that differ, by their ids."""
    was, now = (
        {} if parent is None else {each.get(key, ""): each for each in parent.iterchildren("*")}
        for parent in (old, new)
    )
    for name in dict.fromkeys([*was, *now]):
        if not _same(was.get(name), now.get(name)):
            yield name, was.get(name), now.get(name)


def _same(old: etree._Element | None, new: etree._Element | None) -> bool:
    if old is None or new is None:
        return old is new
    return etree.tostring(old, with_tail=False) == etree.tostring(new, with_tail=False)


def _set(was: str | None, now: str | None) -> str:
    """What happened to a value, after "was"."""
    if now is None:
        return f"removed (was {was})"
    return f"set to {now or 'an empty value'} (was {'not set' if was is None else was})"


def _join_phrases(phrases: list[str]) -> str:
    more = len(phrases) - _MOST_TOLD
    rest = [f"{more} more"] if more > 0 else []
    return ", ".join([*phrases[:_MOST_TOLD], *rest])


def _needs(old: Mapping[str, str], new: Mapping[str, str]) -> str:
    """What has changed in the utilization of a VM."""
    told = (
        f"{now or 'nothing'} of {name} (was {was or 'not set'})"
        for name, was, now in _different(dict(sorted(old.items())), new)
    )
    return f"needs {' and '.join(told)}"


def _placement_text(element: etree._Element) -> str:
    """What a location constraint, or one of its rules, does to its resource."""
    said = element.get("score")
    score = score_of(said) if said else None
    where = element.get("node") or "the nodes that match its rule"
    if not score:
        strength = said or element.get("score-attribute")
        return f"has a score on {where}" + (f" ({strength})" if strength else "")
    owners = (element, *element.iterancestors("rsc_location"))
    role = next(filter(None, (each.get("role") for each in owners)), "")
    when = " when promoted" if role.casefold() in ("promoted", "master") else ""
    if score == -INFINITY:
        return f"is banned from {where}{when}"
    return f"{'avoids' if score < 0 else 'prefers'} {where}{when} ({said})"


def _constraint_text(element: etree._Element) -> str:
    """What a constraint says, in one phrase."""
    get, score = element.get, element.get("score") or element.get("kind")
    strength = f" ({score})" if score else ""
    listed = ", ".join(ref.get("id", "") for ref in element.iter("resource_ref"))
    match element.tag:
        case "rsc_location":
            subject = get("rsc") or get("rsc-pattern") or listed
            places = map(_placement_text, element.findall("rule") or [element])
            return f"{subject} {' and '.join(dict.fromkeys(places))}"
        case "rsc_colocation":
            both = f"{get('rsc')} and {get('with-rsc')}" if get("rsc") else listed
            apart = (score or "").startswith("-")
            return f"{both} on {'different nodes' if apart else 'the same node'}{strength}"
        case "rsc_order":
            both = f"{get('first')} before {get('then')}" if get("first") else listed
            return f"{both}{strength}"
        case "rsc_ticket":
            return f"{get('rsc') or listed} needs the ticket {get('ticket')}"
    return str(element.tag)
