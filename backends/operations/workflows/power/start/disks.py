"""Asks the nodes whether stopped VMs would find their definitions and disks."""

from __future__ import annotations

from collections.abc import Mapping

from backends.aio.threads import run_in_thread
from backends.backend import Backend
from backends.model.findings import NO_ANSWER, Probe

_MISSING = "missing files"
_LIST_MISSING = (
    'for file; do case $(LC_ALL=C ls -dL -- "$file" 2>&1) in '
    '*"No such file"*) printf "%s\\n" "$file";; esac; done'
)
"""A file that this login may not see does not count as missing."""


async def find_start_faults(backend: Backend, homes: Mapping[str, str]) -> dict[str, str]:
    """Return why each of these VMs could not start on its node now, if there is a reason."""
    # Imported here, so that the board appears before the doctor is loaded.
    from backends.doctor.resources import parse_vms
    from backends.doctor.stops import check_stopped

    report = await check_stopped(backend, homes, {*homes.values()})
    faults = {vm: f.seen for vm, on in homes.items() for f in report.start_failures(vm, on, on)}
    parsed = await run_in_thread(parse_vms, await backend.configuration(), homes, backend.agents)
    files = {vm: own.config for vm, own in parsed.resources.items() if vm in homes and own.config}
    probe = Probe.of(_MISSING, "sh", "-c", _LIST_MISSING, "vmferry", *files.values())
    answers = await backend.examine(dict.fromkeys(homes.values(), (probe,)))
    for vm, path in files.items():
        facts = answers[homes[vm]]
        missing = facts.outputs.get(_MISSING, NO_ANSWER)
        if path in missing.lines:
            faults[vm] = f"{path} is missing on {facts.node}"
        elif not missing.answered and not facts.denied:
            faults[vm] = f"{facts.node} or its storage is not responding"
    return faults
