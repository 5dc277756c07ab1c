"""Starts the guests without a resource that a shutdown has stopped through libvirt."""

from __future__ import annotations

from backends.analysis.power.state import list_hosts
from backends.model.cluster import NodeState
from backends.model.commands import guest_commands
from backends.model.errors import VmferryError
from backends.model.text import all_of
from backends.operations.checks.census import Census, take_census
from backends.operations.progress import Stage
from backends.operations.sending.run import Run


async def start_domain(run: Run, domain: str, node: str) -> str | None:
    """Start the domain on its earlier node, unless it runs. Return why it stays off, if it does."""
    if any((vm.domain or vm.id) == domain for vm in run.cluster.vms):
        return None  # It has got a resource since, so Pacemaker decides.
    hosts = list_hosts(run.cluster)
    census = await take_census(run.backend, (each.name for each in hosts))
    if _is_running(census, domain):
        return None
    silent = [e.name for e in hosts if e.name in census.gaps and e.state is not NodeState.OFFLINE]
    if silent:
        return f"cannot tell whether it is already running on {all_of(silent)}"
    try:
        await run.on_node(guest_commands.start_domain(domain, node), Stage.CHANGING)
    except VmferryError as error:
        # The start on another node may have been faster.
        if not _is_running(await take_census(run.backend, [node]), domain):
            return error.what
    return None


def _is_running(census: Census, domain: str) -> bool:
    """Return whether any node has reported this domain."""
    return any(domain in names for names in census.domains.values())
