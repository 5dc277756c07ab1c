"""Reads what journals noted of `on-fail=block` and tuning, before the CIB had records. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from backends.model.record import CREATED, PARAMETERS, Record, Setting
from backends.model.vm_settings import BlockedOperation
from backends.pacemaker.cib.values import format_options


def as_records(blocked: Iterable[BlockedOperation]) -> list[Record]:
    """They belong to no run, since the CIB does not have them."""
    settings: dict[str, list[Setting]] = {}
    for operation in blocked:
        settings.setdefault(operation.vm, []).extend(_list_settings(operation))
    return [Record(vm, "", "", "", tuple(each)) for vm, each in settings.items()]


def _list_settings(operation: BlockedOperation) -> Iterator[Setting]:
    name, created = operation.id, dict(operation.created)
    if operation.parameters is not None:
        yield Setting(PARAMETERS, operation.parameters, operation=name)
    if created:
        for option in ("on-fail", "timeout"):
            if option in created:
                yield Setting(option, created.pop(option), operation=name)
        created.pop("id", None)
        yield Setting(CREATED, format_options(created.items()), operation=name)
        return
    yield Setting("on-fail", "block", operation.on_fail, name)
    if operation.timeouts is not None:
        yield Setting("timeout", operation.timeouts[1], operation.timeouts[0], name)
