"""Describe the checks of the doctor with the docstrings of their modules."""

import inspect

from backends.doctor.checks.storage import backing, constraints, guest_files, secrets, tpm_lock
from backends.doctor.checks.storage.kinds import KINDS
from backends.doctor.registry import CHECKS
from backends.model.findings import Code, Topic

PARTS_OF_STORAGE = (backing, constraints, secrets, guest_files, tpm_lock)
"""The check of the disks calls these modules, so no registry lists them."""


def describe_checks():
    yield "# Checks"
    yield "What [the doctor](../doctor.md) checks, by topic."
    for topic in Topic:
        modules = [inspect.getmodule(check.judge) for check in CHECKS if check.topic is topic]
        yield f"## {topic}"
        yield _format_list(modules)
        if topic is Topic.STORAGE:
            yield from _describe_storage()

    yield "## Codes"
    yield (
        "`code` in [JSON](../json.md#doctor) tells kinds of findings apart. "
        "A finding of no special kind has the name of its check, with hyphens."
    )
    yield " ".join(f"`{code}`" for code in sorted(Code))
    yield (
        f"`{Code.NOT_ALLOWED}` means that only `allow-migrate` is missing, and "
        f"`{Code.NOT_PREPARED}` that more is. "
        f"`{Code.RESUMPTION}` is about libvirt-guests or a managed save."
    )


def _describe_storage():
    # Storage that is only recognized by its daemons has no findings.
    names = [kind.name for kind in KINDS if kind.opens.findings or kind.serves.findings]
    yield f"These kinds of storage are examined: {', '.join(names)}. The doctor also checks:"
    yield _format_list(PARTS_OF_STORAGE)


def _format_list(modules):
    return "\n".join(f"- {_summarize(module)}" for module in modules)


def _summarize(module):
    """Return the first paragraph of a module's docstring, without the topic that leads it."""
    text = " ".join(module.__doc__.partition("\n\n")[0].split())
    text = text.removeprefix("Storage: ").removeprefix("Locking: ")
    return text[0].upper() + text[1:]
