"""Commands that configure a resource's operations (`op` elements), such as `migrate_to`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import chain

from backends.model.commands.edit_marks import for_now
from backends.model.meaning import Meaning, Verb
from backends.model.plan import Command
from backends.model.quoting import escaped
from backends.model.vm_settings import Options

SET_OPERATION = ("cibadmin", "--modify", "--allow-create", "--scope", "resources", "--xml-text")
_WHICH = frozenset({"id", "name", "interval"})


def block_failed_migrations(vm: str, operations: Sequence[Options]) -> Command:
    """Let a failed migration leave the guest where it is, whichever of its two operations fails.

    `operations`: the first attributes of the VM's own `migrate_to` and `migrate_from`, as in
    `VMSettings`.
    """
    changed = "".join(_operation((*options, ("on-fail", "block"))) for options in operations)
    text = f'<primitive id="{escaped(vm)}"><operations>{changed}</operations></primitive>'
    return Command(
        (*SET_OPERATION, text),
        f"keep {vm} running if its migration fails (on-fail=block)",
        meaning=operation_meaning(vm, (*chain(*operations), ("on-fail", "block"))),
    )


def override_migration(
    vm: str,
    migrate_to: Options | None,
    migrate_from: Options | None,
    *,
    block: bool,
    timeout_s: int | None,
    parameters: Mapping[str, str],
) -> Command:
    """Protect and tune the next migration. An operation that is `None` stays as it is.

    Parameters on `migrate_to` override those of the resource, and change without a restart (2.1.5
    and 3.0.0).
    """
    on_fail = (("on-fail", "block"),) if block else ()
    timeout = (("timeout", f"{timeout_s}s"),) if timeout_s else ()
    name = escaped(f"vmferry-{vm}-tuning")
    pairs = "".join(
        f'<nvpair id="{name}-{key}" name="{key}" value="{escaped(value)}"/>'
        for key, value in parameters.items()
    )
    tuning = (
        pairs and f'<instance_attributes id="{name}" score="INFINITY">{pairs}</instance_attributes>'
    )
    changed = _operation((*migrate_to, *on_fail, *timeout), tuning) if migrate_to else ""
    changed += _operation((*migrate_from, *on_fail)) if migrate_from else ""
    text = f'<primitive id="{escaped(vm)}"><operations>{changed}</operations></primitive>'
    values = ", ".join(map("=".join, (*on_fail, *timeout, *parameters.items())))
    return for_now(
        Command(
            (*SET_OPERATION, text),
            f"set {values} for this migration of {vm}",
            meaning=operation_meaning(vm, (*on_fail, *timeout, *parameters.items())),
        )
    )


def operation_meaning(vm: str, options: Iterable[tuple[str, str]]) -> Meaning:
    """Return the meaning of a command that sets these options on operations of the VM."""
    settings = sorted((key, value) for key, value in dict(options).items() if key not in _WHICH)
    return Meaning(Verb.SET_OPERATION, (vm,), settings=tuple(settings))


def _operation(options: Options, content: str = "") -> str:
    """Format an `op` element. If an option is given twice, the last value counts."""
    words = " ".join(f'{key}="{escaped(value)}"' for key, value in dict(options).items())
    return f"<op {words}>{content}</op>" if content else f"<op {words}/>"


def set_operation(vm: str, options: Mapping[str, str]) -> Command:
    """Set some options of one operation and keep the others. `id`, `name` and `interval` identify
    it.

    The operation is created if the VM has none with that id. Of Pacemaker's own tools, only
    cibadmin can do this.
    """
    told = [f"{key}={value}" for key, value in options.items() if key not in _WHICH]
    operation = _operation(tuple(options.items()))
    text = f'<primitive id="{escaped(vm)}"><operations>{operation}</operations></primitive>'
    return Command(
        (*SET_OPERATION, text),
        f"set {' '.join(told)} on {options['name']} of {vm}",
        meaning=operation_meaning(vm, options.items()),
    )


def set_migration_parameter(
    vm: str, migrate_to: Options, name: str, value: str, ids: tuple[str, str] | None = None
) -> Command:
    """Change a parameter for `migrate_to` alone, which restarts nothing. `ids`: of its set and its
    own, if the operation has it already."""
    new = f"{dict(migrate_to)['id']}-parameters"
    outer, inner = map(escaped, ids or (new, f"{new}-{name}"))
    pair = f'<nvpair id="{inner}" name="{name}" value="{escaped(value)}"/>'
    content = f'<instance_attributes id="{outer}">{pair}</instance_attributes>'
    operation = _operation(migrate_to, content)
    text = f'<primitive id="{escaped(vm)}"><operations>{operation}</operations></primitive>'
    return Command(
        (*SET_OPERATION, text),
        f"set {name}={value} on migrate_to of {vm}",
        meaning=Meaning(Verb.SET_MIGRATION_PARAMETER, (vm,), settings=((name, value),)),
    )
