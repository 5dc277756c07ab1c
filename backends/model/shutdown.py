"""What the CIB remembers between the shutdown of a cluster and its start."""

from __future__ import annotations

from collections.abc import Mapping
from urllib.parse import quote, unquote

from msgspec import Struct

SHUTDOWN = "vmferry-shutdown"
"""The name of the meta attribute and of the node attribute. Neither is a `Record`, because they
have to outlive the operation that sets them."""
START_CLUSTER = "vmferry start-cluster"


class ResourceMark(Struct, frozen=True):
    """The state of one resource before the shutdown."""

    resource: str
    nodes: tuple[str, ...] = ()
    promoted: tuple[str, ...] = ()
    role: str | None = None
    """Its own `target-role`; `None` if it had none."""
    by: str = ""
    since: str = ""

    @property
    def text(self) -> str:
        """Return the value of the meta attribute."""
        places = {"nodes": ",".join(self.nodes), "promoted": ",".join(self.promoted)}
        return format_mark({**places, "role": self.role, "by": self.by, "since": self.since})


class NodeMark(Struct, frozen=True):
    """A node on which Pacemaker is stopped. `units`: its cluster services before the shutdown,
    each with the answer of `systemctl is-enabled`."""

    node: str
    units: tuple[tuple[str, str], ...] = ()

    @property
    def was_enabled(self) -> bool:
        return ("pacemaker", "enabled") in self.units


class Shutdown(Struct, frozen=True):
    """All marks of a cluster. It is false if there are none."""

    resources: tuple[ResourceMark, ...] = ()
    nodes: tuple[NodeMark, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.resources or self.nodes)

    def __str__(self) -> str:
        last = max(self.resources, key=lambda each: each.since, default=None)
        author = f" by {last.by} at {last.since}" if last and last.by else ""
        return f"the cluster was shut down{author}"


NO_SHUTDOWN = Shutdown()


def format_mark(fields: Mapping[str, str | None]) -> str:
    return " ".join(f"{key}={quote(value, safe='@:,')}" for key, value in fields.items() if value)


def parse_shutdown(resources: Mapping[str, str], nodes: Mapping[str, str]) -> Shutdown:
    """Parse the attribute's values, which are given by resource and by node."""
    return Shutdown(
        tuple(_parse_resource(name, _parse_fields(text)) for name, text in resources.items()),
        tuple(NodeMark(name, tuple(_parse_fields(text).items())) for name, text in nodes.items()),
    )


def _parse_resource(name: str, fields: Mapping[str, str]) -> ResourceMark:
    nodes, promoted = (
        tuple(filter(None, fields.get(key, "").split(","))) for key in ("nodes", "promoted")
    )
    by, since = fields.get("by", ""), fields.get("since", "")
    return ResourceMark(name, nodes, promoted, fields.get("role"), by, since)


def _parse_fields(text: str) -> dict[str, str]:
    return {key: unquote(value) for key, _, value in (w.partition("=") for w in text.split())}
