"""The environment variables that point Pacemaker's tools away from the live CIB of this machine.

They redirect only the CIB. Cleanups, fencing, libvirt and systemd would still reach the real nodes,
so vmferry changes nothing while one is set.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

_REMOTE = "CIB_port"
VARIABLES = ("CIB_shadow", "CIB_file", _REMOTE)
"""In the order of Pacemaker's `cib_new()`. CIB_server has no effect without CIB_port."""


class OtherCib(Struct, frozen=True):
    """A copy of the CIB, or one that is read over Pacemaker's remote port."""

    variable: str
    uses_sudo: bool = False
    """sudo drops the variable unless sudoers keeps it. Which CIB is read is then not known."""

    @property
    def is_copy(self) -> bool:
        return self.variable != _REMOTE

    @property
    def text(self) -> str:
        what = "a copy of the CIB" if self.is_copy else "a remote CIB"
        if self.uses_sudo:
            return f"{self.variable} is set, so vmferry reads {what} if sudo keeps that variable"
        return f"{self.variable} is set, so vmferry reads {what}"

    @property
    def fix(self) -> str:
        if self.is_copy:
            return f"unset {self.variable} if you mean the live cluster"
        return "specify a node of that cluster with --host, so that vmferry logs in there"


def find_other_cib(environment: Mapping[str, str], *, uses_sudo: bool) -> OtherCib | None:
    """Return what Pacemaker's tools would use instead of the live CIB. An empty variable selects
    nothing."""
    for variable in VARIABLES:
        if environment.get(variable):
            return OtherCib(variable, uses_sudo)
    return None
