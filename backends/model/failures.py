"""A failed operation, and the error behind Pacemaker's "failed: 1"."""

from __future__ import annotations

import re

from msgspec import Struct

_SAYS_NOTHING = re.compile(
    r"(\S+: )?live migration to \S+ failed: \d+|Failed to start virtual domain \S+"
    r"|forced stop failed|it ended with exit code \d+|(unknown )?error( occurred)?",
    re.IGNORECASE,
)


class FailedOperation(Struct, frozen=True):
    """Times are in epoch seconds, by the clock of `node`. `reason`: what Pacemaker has recorded.
    `peer`: the other end of a migration."""

    resource: str
    task: str
    node: str
    began: float
    ended: float
    reason: str = ""
    peer: str | None = None
    domain: str | None = None
    of_fence_device: bool = False

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.node,) if self.peer is None else (self.node, self.peer)

    @property
    def starts_qemu_on(self) -> str | None:
        """The node on which this operation starts a QEMU process, if it does."""
        nodes = {"start": self.node, "migrate_to": self.peer}
        return nodes.get(self.task) if self.domain else None

    @property
    def lacks_reason(self) -> bool:
        """Whether Pacemaker knows no more than that it failed."""
        return not self.reason or _SAYS_NOTHING.fullmatch(self.reason) is not None


class OperationError(Struct, frozen=True):
    """The `message` of libvirt, QEMU or the agent, and the `node` that has logged it. If there is
    none, `missing` says why."""

    operation: FailedOperation
    message: str | None = None
    node: str | None = None
    missing: str | None = None

    def added_to(self, text: str) -> str:
        """A sentence about the failure, with this error in place of a reason that says nothing."""
        operation = self.operation
        if self.message is None:
            unknown = f"{text} (the real error is not known: {self.missing})"
            return unknown if operation.lacks_reason else text
        if operation.lacks_reason and operation.reason and text.endswith(operation.reason):
            return text.removesuffix(operation.reason) + self.message
        return text if self.message in text else f"{text}: {self.message}"

    def __str__(self) -> str:
        operation = self.operation
        text = f"{operation.task} of {operation.resource} failed on {operation.node}"
        return self.added_to(f"{text}: {operation.reason}" if operation.reason else text)
