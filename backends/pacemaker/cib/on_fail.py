"""Takes `on-fail=block` back from operations on which it was set for a while. Pure.

Everything else that was changed there meanwhile stays, such as a longer timeout.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from lxml import etree

from backends.model import commands
from backends.model.plan import Command
from backends.model.vm_settings import BlockedOperation, Options
from backends.pacemaker.cib.edits import apply_commands
from backends.pacemaker.xml import parse

_ON_FAIL = "on-fail"
_BLOCK = "block"


def blocked_by(cib: bytes, protections: Iterable[Command]) -> tuple[BlockedOperation, ...]:
    """The operations that these commands would change, as they are in this CIB. `protections`: made
    by `block_failed_migrations`. Raises `BadAnswer`."""
    return tuple(_blocked_by(parse(cib, "cibadmin"), protections))


def _blocked_by(cib: etree._Element, protections: Iterable[Command]) -> Iterator[BlockedOperation]:
    known = {op.get("id"): op for op in cib.iterfind("configuration/resources//op")}
    for command in protections:
        primitive = etree.fromstring(command.argv[-1])
        for wanted in primitive.iter("op"):
            vm, name = primitive.get("id", ""), wanted.get("id", "")
            if name in known:
                yield BlockedOperation(vm, name, known[name].get(_ON_FAIL))
            else:
                yield BlockedOperation(vm, name, created=_options(wanted))


def _options(operation: etree._Element) -> Options:
    return tuple(sorted((str(key), str(value)) for key, value in operation.attrib.items()))


def restoring(
    cib: bytes, blocked: Iterable[BlockedOperation], first: Iterable[Command] = ()
) -> tuple[Command, ...]:
    """The commands that take `on-fail=block` back where it is still set. `first`: commands that are
    sent before them. Raises `BadAnswer`."""
    root = parse(cib, "cibadmin")
    apply_commands(root, first)
    by_vm: dict[str, dict[str, BlockedOperation]] = {}
    for each in blocked:
        by_vm.setdefault(each.vm, {})[each.id] = each
    vms = {each.get("id"): each for each in root.iterfind("configuration/resources//primitive")}
    return tuple(
        command
        for vm, operations in by_vm.items()
        if vm in vms
        for command in _restoring(vms[vm], operations)
    )


def _restoring(
    primitive: etree._Element, blocked: dict[str, BlockedOperation]
) -> Iterator[Command]:
    vm, own = primitive.get("id", ""), primitive.findall("operations/op")
    ours = [op for op in own if op.get("id") in blocked and op.get(_ON_FAIL) == _BLOCK]
    created = [op for op in ours if _options(op) == blocked[op.get("id", "")].created]
    for operation in ours:
        if operation not in created:
            yield _with_on_fail(vm, operation, blocked[operation.get("id", "")].on_fail)
    # XPath cannot quote a quotation mark, which an id may have where no schema is applied.
    if created and len(created) == len(own) and '"' not in vm:
        yield commands.delete_operations(vm)
    else:
        for operation in created:
            yield commands.delete_operation(vm, operation.get("id", ""))


def _with_on_fail(vm: str, operation: etree._Element, value: str | None) -> Command:
    if value is None:
        del operation.attrib[_ON_FAIL]
    else:
        operation.set(_ON_FAIL, value)
    text = etree.tostring(operation, encoding="unicode", with_tail=False)
    return commands.replace_operation(vm, re.sub(r">\s+<", "><", text))
