"""Resources that run no VM, and what the configuration says of all resources."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum

from msgspec import Struct, field


class ResourceKind(StrEnum):
    PRIMITIVE = "resource"
    GROUP = "group"
    CLONE = "clone"
    BUNDLE = "bundle"


class Resource(Struct, frozen=True):
    """A resource without a domain: a service, a fence device, a group, a clone or a bundle.

    Groups and clones have no state of their own, only that of their members.
    """

    id: str
    kind: ResourceKind = ResourceKind.PRIMITIVE
    agent: str = ""
    """Such as `ocf:heartbeat:IPaddr2`; empty for a group or a clone."""
    parent: str | None = None
    """The group, clone or bundle that contains it."""
    roles: tuple[tuple[str, str], ...] = ()
    """The nodes where it is active, each with its role there, such as `Started` or `Promoted`."""
    pending: str | None = None
    """What is being done to it, such as `Starting`."""
    managed: bool = True
    failed: bool = False
    blocked: bool = False
    maintenance: bool = False
    own_maintenance: str | None = None
    """The value in its own meta attributes; `None` if it has none. The same applies to
    `own_managed` and `own_target_role`."""
    own_managed: str | None = None
    own_target_role: str | None = None
    orphan: bool = False
    """Whether it is active although it is no longer in the configuration."""

    @property
    def is_disabled(self) -> bool:
        """Whether its own `target-role` tells Pacemaker to keep it stopped."""
        return (self.own_target_role or "").casefold() == "stopped"

    @property
    def is_fence_device(self) -> bool:
        return self.agent.startswith("stonith:")

    @property
    def is_connection(self) -> bool:
        """Whether it connects the cluster to the remote node of the same name."""
        return self.agent == "ocf:pacemaker:remote"


class FailCount(Struct, frozen=True):
    """How often a resource has failed on a node since the last cleanup."""

    resource: str
    node: str
    count: int


class Dependency(Struct, frozen=True):
    """What one resource needs of another."""

    constraint: str
    """The id of the constraint."""
    kind: str
    """`order` or `colocation`."""
    other: str
    text: str
    """Stands before the name of the other: `after` its start, or on one node `with` it."""


class ChangedOption(Struct, frozen=True):
    """A cluster option with a value that is not its default."""

    name: str
    value: str
    default: str | None
    """`None` if Pacemaker does not know the option."""
    meaning: str


class ResourceSettings(Struct, frozen=True):
    """What only the configuration says of the resources."""

    order: Mapping[str, int] = field(default_factory=dict)
    """The position of each resource in the configuration."""
    needs: Mapping[str, tuple[Dependency, ...]] = field(default_factory=dict)
    """By the id of the resource, group or clone that depends on another."""
    fences: Mapping[str, frozenset[str] | None] = field(default_factory=dict)
    """The nodes that each fence device can fence; `None` if only the device itself knows."""
    options: tuple[ChangedOption, ...] = ()
