"""A failed operation, and the error behind Pacemaker's "failed: 1"."""

from __future__ import annotations

import re

from msgspec import Struct

from backends.model.text import with_reason

_SAYS_NOTHING = re.compile(
    r"(\S+: )?live migration to \S+ failed: \d+|Failed to start virtual domain \S+"
    r"|forced stop failed|it ended with exit code \d+|(unknown )?error( occurred)?",
    re.IGNORECASE,
)
_OWN_REMARK = re.compile(r"(?= \(logged by |; the kernel on )")
"""Where vmferry's addition to a message begins."""


def cite(message: str, resource: str = "") -> str:
    """Prepare another program's message for use in a sentence. Drop the name of the resource, which
    agents put first, and quote the rest if it has colons of its own."""
    message, *remark = _OWN_REMARK.split(message.removeprefix(f"{resource}: "), maxsplit=1)
    quoted = '"' + message.replace('"', "'") + '"' if ": " in message else message
    return quoted + "".join(remark)


class FailedOperation(Struct, frozen=True):
    """Times are in epoch seconds, by the clock of `node`. `reason`: what Pacemaker has recorded.
    `peer`: the other end of a migration. `was_aborted`: whether vmferry has cancelled its job."""

    resource: str
    task: str
    node: str
    began: float
    ended: float
    reason: str = ""
    peer: str | None = None
    domain: str | None = None
    of_fence_device: bool = False
    was_aborted: bool = False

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
    none, `missing` says why. `had_arrived`: whether libvirt had completed the migration that
    Pacemaker counts as failed. `of_startup`: whether the message says why QEMU could not start."""

    operation: FailedOperation
    message: str | None = None
    node: str | None = None
    missing: str | None = None
    had_arrived: bool = False
    of_startup: bool = False

    @property
    def may_be_abort(self) -> bool:
        """Whether an abort explains it. A QEMU that could not start has failed by itself."""
        return self.operation.task == "migrate_to" and not self.of_startup

    @property
    def is_own_abort(self) -> bool:
        """Whether it is only how Pacemaker records an abort by vmferry."""
        return self.operation.was_aborted and self.may_be_abort

    def added_to(self, text: str) -> str:
        """A sentence about the failure, with this error in place of a reason that says nothing."""
        operation = self.operation
        if self.had_arrived:
            what, colon, reason = text.partition(": ")
            text = f"{what}, although the guest had arrived on {operation.peer}{colon}{reason}"
            if self.message is None and operation.lacks_reason:
                return text.removesuffix(f": {cite(operation.reason, operation.resource)}")
        if self.message is None:
            unknown = f"{text}; the underlying error is unknown ({self.missing})"
            return unknown if operation.lacks_reason else text
        reason, message = (
            cite(each, operation.resource) for each in (operation.reason, self.message)
        )
        if operation.lacks_reason and reason and text.endswith(reason):
            return text.removesuffix(reason) + message
        return text if message.strip('"') in text else with_reason(text, message)

    def __str__(self) -> str:
        operation = self.operation
        text = f"{operation.task} of {operation.resource} failed on {operation.node}"
        return self.added_to(with_reason(text, cite(operation.reason, operation.resource)))
