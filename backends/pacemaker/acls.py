"""Whether Pacemaker's ACLs let a login send a command, before anything is sent. Pure.

`cibadmin --show-access` marks the elements of a CIB as writable, readable or denied for a user. It
works on a CIB in a file, so it changes nothing. An element without a mark has that of its parent.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from lxml import etree
from msgspec import Struct

from backends.model.commands.constraint_commands import SET_CONSTRAINTS
from backends.model.commands.op_commands import SET_OPERATION
from backends.model.plan import Command
from backends.model.shell import TEMPORARY_DIRECTORY
from backends.pacemaker.cib.shared import read_shared
from backends.pacemaker.xml import parse, truth

ASK = (
    "sh",
    "-c",
    r"""
user=$(id -un) || exit
case $user in root|hacluster) exit 0;; esac
"""
    + TEMPORARY_DIRECTORY
    + r"""
cat >"$dir/cib"
CIB_file=$dir/cib cibadmin --query --show-access=namespace --user "$user" --force
""",
    "vmferry",
)
"""For a POSIX shell, with the CIB as its input. Root and hacluster may change everything: for them
there is no answer."""

_NAMESPACE = "http://clusterlabs.org/ns/pacemaker/access/"


class _Element(Struct, frozen=True):
    """An element of the CIB that a command changes."""

    name: str
    path: str
    attribute: str = ""
    value: str = ""

    def find(self, root: etree._Element) -> etree._Element | None:
        found = (e for e in root.iterfind(self.path) if e.get(self.attribute or "id") == self.value)
        return next(found, None) if self.attribute else root.find(self.path)


_CONSTRAINTS = _Element("constraints", "configuration/constraints")
_OPTIONS = _Element("cluster options", "configuration/crm_config")


def in_use(cib: bytes) -> bool:
    """Whether ACLs are enabled, as far as this login sees the configuration."""
    root = read_shared(cib).root
    options = root.iterfind("configuration/crm_config//nvpair")
    return any(each.get("name") == "enable-acl" and truth(each.get("value")) for each in options)


def forbidden(marked: bytes, commands: Iterable[Command]) -> tuple[tuple[Command, str], ...] | None:
    """The commands that the ACLs forbid, each with what it would change. `marked`: the answer to
    `ASK`.

    `None` if that is not known: the answer denies the whole CIB, although the same login has read
    it. The ACLs themselves are then hidden from this login.
    """
    if not marked.strip():
        return ()
    root = parse(marked, "cibadmin")
    access: dict[etree._Element, str] = {}
    for element in root.iter("*"):
        name = etree.QName(element)
        own, parent = (name.namespace or "").partition(_NAMESPACE)[2], element.getparent()
        access[element] = own or ("writable" if parent is None else access[parent])
        element.tag = name.localname
    if set(access.values()) == {"denied"}:
        return None
    return tuple(_forbidden(root, access, commands))


def _forbidden(
    root: etree._Element, access: Mapping[etree._Element, str], commands: Iterable[Command]
) -> Iterator[tuple[Command, str]]:
    for command in commands:
        if (changed := _changed(command)) is not None:
            found = changed.find(root)
            if found is not None and access[found] != "writable":
                yield command, changed.name


def _changed(command: Command) -> _Element | None:
    """What a command changes; `None` if it is not part of the CIB."""
    match command.argv:
        case ("crm_resource", "--move" | "--clear" | "--ban", *_):
            return _CONSTRAINTS
        case ("crm_resource", "--refresh" | "--cleanup", "--resource", vm, *_):
            return _Element(f"operation history of {vm}", "status//lrm_resource", "id", vm)
        case ("crm_resource", "--resource", vm, *_):
            return _resource(vm)
        case ("crm_standby" | "crm_attribute", "--node", node, *_):
            return _Element(f"attributes of {node}", "configuration/nodes/node", "uname", node)
        case ("crm_attribute", *_):
            return _OPTIONS
        case ("cibadmin", "--create", "--scope", scope, *_):
            return _Element(scope, f"configuration/{scope}")
        case (*words, text) if tuple(words) == SET_OPERATION:
            return _resource(etree.fromstring(text).get("id", ""))
        case (*words, text) if tuple(words) == SET_CONSTRAINTS or "<rsc_location" in text:
            return _CONSTRAINTS
        case _:
            return None


def _resource(vm: str) -> _Element:
    return _Element(f"configuration of {vm}", "configuration/resources//primitive", "id", vm)
