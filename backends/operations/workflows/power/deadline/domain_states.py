"""Asks one node about its guests. That works without Pacemaker."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from msgspec import Struct

from backends.backend import Backend
from backends.model.findings import NO_ANSWER, Probe
from backends.operations.checks.census import DOMAINS, PROCESSES, list_guests

RUNNING = "running"
HALTED = Probe(
    "halted domains",
    """
export LC_ALL=C
virsh -q -c qemu:///system list --name --state-paused --state-other | while read -r name; do
  [ -n "$name" ] || continue
  printf '%s\\t%s\\n' "$(virsh -q -c qemu:///system domstate --reason --domain "$name")" "$name"
done
""",
    limit_s=4,
)
_LIST_DESTROYED = (
    'for name; do case $(grep -a "shutting down, reason=" "/var/log/libvirt/qemu/$name.log"'
    ' | tail -n 1) in *=destroyed) printf "%s\\n" "$name";; esac; done'
)


class Sight(Struct, frozen=True):
    """What a node has answered last."""

    domains: Mapping[str, str] = {}
    """The state of each active domain, such as `running` or `paused (user)`."""
    has_libvirt: bool = True
    has_pacemaker: bool = False
    is_silent: bool = False
    """Whether it has stopped answering since."""


async def read_domain_states(backend: Backend, node: str) -> Sight | None:
    """Ask a node for the states of its domains. Return `None` if the node does not tell which
    guests it runs."""
    facts = await backend.collect(node, (DOMAINS, HALTED, PROCESSES))
    names = list_guests(facts)
    if names is None:
        return None
    halted = {}
    for line in facts.outputs.get(HALTED.name, NO_ANSWER).lines:
        state, _, name = line.partition("\t")
        halted[name] = state
    listing = facts.outputs.get(DOMAINS.name, NO_ANSWER)
    # While all guests shut down at once, libvirt may be slow without being hung.
    is_only_slow = not listing.answered and not listing.is_skipped
    return Sight(
        domains={name: halted.get(name, RUNNING) for name in sorted(names)},
        has_libvirt=listing.ok or is_only_slow,
        has_pacemaker="pacemaker-controld" in facts.outputs.get(PROCESSES.name, NO_ANSWER).stdout,
    )


async def list_destroyed(backend: Backend, node: str, domains: Collection[str]) -> list[str]:
    """Return those of these ended domains that libvirt's log shows as forced off, by anybody."""
    probe = Probe.of("destroyed domains", "sh", "-c", _LIST_DESTROYED, "vmferry", *domains)
    facts = await backend.collect(node, (probe,))
    return [name for name in facts.outputs.get(probe.name, NO_ANSWER).lines if name in domains]
