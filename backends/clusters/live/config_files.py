"""Searches the VMs' config files with a probe, since they may be on a mount that hangs."""

from __future__ import annotations

from collections.abc import Sequence

from backends.clusters.ssh import Host
from backends.doctor import script
from backends.model.errors import TimedOut
from backends.model.findings import NO_ANSWER, Probe
from backends.pacemaker import domains


async def search_configs(host: Host, files: Sequence[str]) -> bytes:
    """Return the output of `domains.command`. Raises what `Host.run` raises."""
    probe = Probe.of("domain names", *domains.command(files))
    output = await host.run(script.COMMAND, stdin=script.script([probe], host.pace.slowness))
    answer = script.parse(output.stdout, [probe]).get(probe.name, NO_ANSWER)
    if not answer.answered:
        raise TimedOut("the config files could not be read in time", where=host.name)
    return answer.stdout.encode()
