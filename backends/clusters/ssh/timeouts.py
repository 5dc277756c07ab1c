"""Time limits: for an answer here, and for a command on the node itself.

vmferry ends the commands that it no longer waits for. That needs a connection and a running
vmferry. In all other cases the node ends the command.
"""

from __future__ import annotations

import asyncio
from math import ceil

from msgspec import Struct

LONGEST_TIMES = 12
"""How many times the timeout an answer may take if it arrives in parts."""

_KILLED_AFTER_S = 2
"""Seconds between SIGTERM and SIGKILL."""


class IdleTimeout:
    """A timeout that starts again with each part of the answer, if `renewed`, but never lasts
    longer than `longest_s` in total."""

    def __init__(self, each_s: float, *, renewed: bool) -> None:
        self._began = asyncio.get_running_loop().time()
        self.longest_s = LONGEST_TIMES * each_s if renewed else each_s
        self._each_s = each_s
        self._something_came = False
        self.limit = asyncio.timeout_at(self._began + each_s)

    def renew(self) -> None:
        self._something_came = True
        if not self.limit.expired():
            soon = asyncio.get_running_loop().time() + self._each_s
            self.limit.reschedule(min(soon, self._began + self.longest_s))

    def exhausted(self) -> str:
        took_s = asyncio.get_running_loop().time() - self._began
        what = "did not finish" if self._something_came else "did not respond"
        return f"{what} within {took_s:.3g} s"


class Lifetime(Struct, frozen=True):
    """How long one command may run on its node."""

    limit_s: float = 0.0
    """0 means no limit: `timeout` then only passes SIGTERM on to the whole process group."""
    writes: bool = False
    """Whether the command changes something. Such a command goes on when the connection is lost,
    because half a change may be worse."""
    setpriv_works: bool = False
    """Whether an earlier command on this node has shown it. Otherwise `setpriv` is tried first,
    which starts two more programs."""

    def script(self) -> str:
        """Shell text that applies the limits and then runs its arguments as the command."""
        return f'{self.prefixes()}; exec "$@"'

    def prefixes(self) -> str:
        """Shell text that puts the programs that apply the limits before the shell's arguments.

        `timeout` (coreutils) ends the whole process group. `setpriv` (util-linux 2.33) makes the
        kernel do so when the parent process ends, which is sshd's process for this connection.
        """
        limit = f"timeout -k {_KILLED_AFTER_S} {ceil(self.limit_s)}"
        lines = [f'command -v timeout >/dev/null && set -- {limit} "$@"']
        if not self.writes:
            end = "setpriv --pdeathsig TERM"
            works = "command -v setpriv" if self.setpriv_works else f"{end} true"
            lines.append(f'{works} >/dev/null 2>&1 && set -- {end} "$@"')
        return "; ".join(lines)
