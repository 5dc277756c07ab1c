"""Which resource agents run a libvirt domain, and what their parameters mean.

Sources: `heartbeat/VirtualDomain` of resource-agents 4.12 and copies from other providers that keep
its name (SEAPATH's); alteeve's `ocf/alteeve/server`. A site names its own agents in the
configuration file.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec import Struct, field

ALTEEVE_SERVER = "ocf:alteeve:server"
_VIRTUAL_DOMAIN = "VirtualDomain"


class Agent(Struct, frozen=True):
    """An agent that is not called VirtualDomain."""

    name: str
    """In the form `ocf:provider:type`."""
    domain: str | None = None
    """The parameter that contains the domain's name; `None` if only the domain's XML does."""
    meanings: Mapping[str, str] = field(default_factory=dict)
    """VirtualDomain's names for parameters, each with this agent's name for it. Parameters that are
    missing here have the same name."""


ALTEEVE = Agent(ALTEEVE_SERVER, domain="name")


class Agents:
    """All agents that run a domain: VirtualDomain from any provider, and those listed by name."""

    def __init__(self, own: Iterable[Agent] = ()) -> None:
        self._named = {agent.name: agent for agent in (ALTEEVE, *own)}

    def runs_a_domain(self, agent: str) -> bool:
        kind, _, rest = agent.partition(":")
        ours = kind == "ocf" and rest.rpartition(":")[2] == _VIRTUAL_DOMAIN
        return ours or agent in self._named

    def waits_like_virtual_domain(self, agent: str) -> bool:
        """Whether its stop gives a guest as much time as VirtualDomain's does. Alteeve's has a time
        limit of its own. A site's own agent is assumed to behave like VirtualDomain."""
        return self.runs_a_domain(agent) and agent != ALTEEVE_SERVER

    def parameters(self, agent: str, given: Mapping[str, str]) -> dict[str, str]:
        """The parameters of a resource, under VirtualDomain's names."""
        named = self._named.get(agent)
        meanings = named.meanings if named is not None else {}
        meant = {name: given[theirs] for name, theirs in meanings.items() if theirs in given}
        renamed = {*meanings, *meanings.values()}
        return {**{name: said for name, said in given.items() if name not in renamed}, **meant}

    def own_names(self, agent: str, meant: Mapping[str, str]) -> dict[str, str]:
        """The reverse of `parameters`."""
        meanings = self._named[agent].meanings if agent in self._named else {}
        return {meanings.get(name, name): value for name, value in meant.items()}

    def list_named_parameters(self, agent: str | None = None) -> set[str]:
        """The parameters that are read under this agent's own names; `None`: under any agent's."""
        named = (each for each in self._named.values() if agent in (None, each.name))
        return {name for each in named for name in (each.domain, *each.meanings.values()) if name}

    def config_file(self, agent: str, given: Mapping[str, str]) -> str | None:
        """The path of the domain's XML. Its `<name>` is the domain's name, whatever the VM's id."""
        return self.parameters(agent, given).get("config")

    def domain_name(self, agent: str, given: Mapping[str, str]) -> str | None:
        """The domain's name, if a parameter contains it."""
        named = self._named.get(agent)
        return given.get(named.domain) if named is not None and named.domain is not None else None


KNOWN = Agents()
