"""The errors, by cause.

::

    VmferryError
    ├── Unreachable         no connection to a host
    │   ├── HostUnknown         its name does not resolve
    │   ├── HostKeyUnknown      its key is not in known_hosts
    │   ├── HostKeyChanged      its key differs from the one in known_hosts
    │   └── LoginRefused        no key was accepted
    │       └── LoginAbandoned      a secret was refused or not given; not tried again
    ├── TimedOut            no answer in time
    ├── NotPermitted        the login lacks the right to do it
    ├── NotACluster         no Pacemaker tools on that host
    ├── ClusterStopped      Pacemaker is installed there but does not run
    ├── BadAnswer           an answer that cannot be parsed, is damaged or too long
    ├── CommandFailed       a command ended with an error
    │   └── Outdated            a conditional write came too late, and changed nothing
    ├── Unknown             no such VM, node or command
    ├── Refused             vmferry will not do it, and says why
    │   └── MoveRefused         the reason concerns the migration of one VM
    │       └── GuestBusy           a backup or a restart has to end first
    ├── WorkflowFailed      a workflow did not complete; says in which state the VM is
    └── BadConfiguration    a configuration file or an option that cannot be used

Every error is a sentence for the operator: `what` failed, `where`, and how to fix it (`fix`).
One whose `what` begins with its place has no `where`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Self

from backends.model.concealment import conceal
from backends.model.text import count_colons


class VmferryError(Exception):
    """What failed, where, and what to do about it."""

    ending: str | None = None
    """After a failed migration, the sentence that says where its guest is. It is shown last."""
    _quoted: frozenset[str] = frozenset()

    def __init__(self, what: str, *, where: str | None = None, fix: str | None = None) -> None:
        self.what = conceal(str(what))
        self.where = where
        self.fix = fix and conceal(fix)
        super().__init__(self.what)

    @property
    def text(self) -> str:
        """What failed and where, without the fix."""
        return f"{self.where}: {self.what}" if self.where else self.what

    def quoting(self, *errors: VmferryError | None) -> Self:
        """Note that its text contains those of these errors, and return it."""
        for error in filter(None, errors):
            self._quoted |= {error.text, *error._quoted}
        return self

    def quotes(self, sentence: str) -> bool:
        """Whether it is, or was made of, an error with this text. That need not be repeated."""
        return sentence == self.text or sentence in self._quoted

    def __str__(self) -> str:
        return f"{self.text} — {self.fix}" if self.fix else self.text


class Unreachable(VmferryError):
    """No connection to a host."""


class HostUnknown(Unreachable):
    """The host's name does not resolve."""


class HostKeyUnknown(Unreachable):
    """The host's key is not in known_hosts."""


class HostKeyChanged(Unreachable):
    """The host's key differs from the one in known_hosts."""


class LoginRefused(Unreachable):
    """The host accepted none of the keys."""


class LoginAbandoned(LoginRefused):
    """A secret was refused, or the operator declined. Another attempt could lock the account."""


class TimedOut(VmferryError):
    """There was no answer in time."""


class NotPermitted(VmferryError):
    """The login lacks the right to do it."""


class NotACluster(VmferryError):
    """No Pacemaker tools on that host."""


class ClusterStopped(VmferryError):
    """Pacemaker does not run there."""


class BadAnswer(VmferryError):
    """An answer that cannot be parsed, is damaged or too long."""


class CommandFailed(VmferryError):
    """A command ended with an error. `said`: its own message."""

    def __init__(
        self, what: str, *, where: str | None = None, fix: str | None = None, said: str = ""
    ) -> None:
        super().__init__(what, where=where, fix=fix)
        self.said = conceal(said)


class Outdated(CommandFailed):
    """The configuration has changed since a conditional write was made for it."""


class Unknown(VmferryError):
    """No such VM, node or command."""


class Refused(VmferryError):
    """vmferry will not do it. `reason` is `what` with its type, such as `Statement`."""

    def __init__(self, what: str, *, where: str | None = None, fix: str | None = None) -> None:
        super().__init__(what, where=where, fix=fix)
        self.reason = what if what == self.what else self.what

    @property
    def text(self) -> str:
        if self.where and count_colons(self.what):
            return f"refused for {self.where}, because {self.what}"
        return super().text


class MoveRefused(Refused):
    """One VM cannot migrate now. That says nothing about the others."""

    def __init__(self, vm: str, what: str, *, fix: str | None = None) -> None:
        super().__init__(what, fix=fix)
        self.vm = vm


class GuestBusy(MoveRefused):
    """A restart of the guest has to end first, or a job of libvirt, such as a backup."""


class WorkflowFailed(VmferryError):
    """A workflow did not complete."""


class BadConfiguration(VmferryError):
    """A configuration file or an option that cannot be used."""


def is_denial(error: VmferryError) -> bool:
    """Whether this login cannot ask the host, however often it tries."""
    of_login = HostUnknown | HostKeyUnknown | HostKeyChanged | LoginRefused
    return isinstance(error, of_login | NotPermitted | BadConfiguration)


class MigrationAborted(WorkflowFailed):
    """vmferry has given up a migration, and the guest has stayed on its source."""


def join_errors(errors: Sequence[VmferryError]) -> VmferryError:
    """One that says what all of these say."""
    if len(texts := dict.fromkeys(error.text for error in errors)) == 1:
        return errors[0]
    fixes = dict.fromkeys(error.fix for error in errors if error.fix)
    joined = WorkflowFailed("; ".join(texts), fix="; ".join(fixes) or None)
    joined.ending = " ".join(error.ending for error in errors if error.ending) or None
    return joined.quoting(*errors)
