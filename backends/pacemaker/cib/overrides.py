"""Takes back what was set on operations for a while: `on-fail=block`, a timeout, parameters. Pure.

What somebody else has changed there meanwhile stays.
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


def overridden_by(
    cib: bytes, overrides: Iterable[Command], first: Iterable[Command] = ()
) -> tuple[BlockedOperation, ...]:
    """The operations that these commands would change, as they are in this CIB after `first`.
    `overrides`: made by `override_migration` or `block_failed_migrations`. Raises `BadAnswer`."""
    root = parse(cib, "cibadmin")
    apply_commands(root, first)
    existing = {op.get("id"): op for op in root.iterfind("configuration/resources//op")}
    return tuple(
        _describe(primitive.get("id", ""), wanted, existing.get(wanted.get("id")))
        for primitive in (etree.fromstring(command.argv[-1]) for command in overrides)
        for wanted in primitive.iter("op")
    )


def _describe(vm: str, wanted: etree._Element, existing: etree._Element | None) -> BlockedOperation:
    name, timeout = wanted.get("id", ""), wanted.get("timeout")
    parameters = next((each.get("id") for each in wanted), None)
    if existing is None:
        return BlockedOperation(vm, name, created=_options(wanted), parameters=parameters)
    return BlockedOperation(
        vm,
        name,
        on_fail=existing.get(_ON_FAIL) if _ON_FAIL in wanted.attrib else _BLOCK,
        timeouts=None if timeout is None else (existing.get("timeout"), timeout),
        parameters=parameters,
    )


def _options(operation: etree._Element) -> Options:
    return tuple(sorted((str(key), str(value)) for key, value in operation.attrib.items()))


def restoring(
    cib: bytes, blocked: Iterable[BlockedOperation], first: Iterable[Command] = ()
) -> tuple[Command, ...]:
    """The commands that take back what is still set of these. `first`: commands that are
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
    ours = [op for op in own if op.get("id") in blocked]
    created = [op for op in ours if _options(op) == blocked[op.get("id", "")].created]
    for operation in ours:
        if operation not in created:
            overridden = _text(operation)
            _restore(operation, blocked[operation.get("id", "")])
            if _text(operation) != overridden:
                yield commands.replace_operation(vm, _text(operation))
    # XPath cannot quote a quotation mark, which an id may have where no schema is applied.
    if created and len(created) == len(own) and '"' not in vm:
        yield commands.delete_operations(vm)
    else:
        for operation in created:
            yield commands.delete_operation(vm, operation.get("id", ""))


def _restore(operation: etree._Element, before: BlockedOperation) -> None:
    _restore_option(operation, _ON_FAIL, before.on_fail, _BLOCK)
    if before.timeouts is not None:
        _restore_option(operation, "timeout", *before.timeouts)
    for parameters in operation.findall("instance_attributes[@id]"):
        if parameters.get("id") == before.parameters:
            operation.remove(parameters)
    if len(operation) == 0:
        operation.text = None


def _restore_option(operation: etree._Element, name: str, before: str | None, ours: str) -> None:
    if operation.get(name) != ours:
        return
    if before is None:
        del operation.attrib[name]
    else:
        operation.set(name, before)


def _text(operation: etree._Element) -> str:
    return re.sub(r">\s+<", "><", etree.tostring(operation, encoding="unicode", with_tail=False))
