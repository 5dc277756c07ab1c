"""What the operator has typed to log in to one cluster. It is kept in memory only."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from backends.model.prompts import Ask, Prompt

if TYPE_CHECKING:
    from asyncssh import SSHKey

ATTEMPTS = 3
"""How often the operator is asked for one secret, as by ssh and sudo."""
REFUSED = "That was refused."


class Password:
    """The password of one account, which the nodes of a cluster usually share.

    It is reused only after a node has accepted it. Once a node refuses it, nothing is reused any
    more: the nodes differ, or it contains a one-time code, and refusals can lock the account.
    """

    def __init__(self) -> None:
        self.reusable: str | None = None
        self._is_shared = True

    def record_accepted(self, text: str) -> None:
        if self._is_shared:
            self.reusable = text

    def record_refused(self) -> None:
        if self.reusable is not None:
            self.reusable, self._is_shared = None, False


class Credentials:
    """`ask` is `None` if there is nobody to ask."""

    def __init__(self, ask: Ask | None = None) -> None:
        self._ask = ask
        self._turn = asyncio.Lock()
        self._timeouts: dict[asyncio.Timeout, float] = {}
        self._passwords: dict[tuple[str, ...], Password] = {}
        self.expects_prompts = ask is not None
        """Whether the start should wait for the logins to all nodes."""
        self.private_keys: dict[Path, SSHKey | None] = {}
        """Decrypted keys; `None` for those that the operator did not unlock."""
        self.host_keys: list[str] = []
        """Accepted entries that could not be written to a known hosts file."""

    @property
    def can_ask(self) -> bool:
        return self._ask is not None

    def use_dialogs(self, ask: Ask) -> None:
        """Ask in dialogs, which unlike prompts on a terminal disturb no output."""
        self._ask, self.expects_prompts = ask, False

    def password(self, *account: str) -> Password:
        return self._passwords.setdefault(account, Password())

    async def ask(self, prompt: Prompt) -> str:
        """Ask during a `turn`. The answer is empty if there is none."""
        if self._ask is None:
            return ""
        self.expects_prompts = True
        return await self._ask(prompt)

    async def confirm(self, host: str, question: str, explanation: str) -> bool:
        """Ask for a yes, in a turn of its own."""
        async with self.turn():
            answer = await self.ask(Prompt(host, f"{question} (yes/no)", explanation, False))
        return answer.strip().lower() in ("y", "yes")

    @asynccontextmanager
    async def turn(self) -> AsyncIterator[None]:
        """Let one login ask and try secrets. The others wait, and learn from its result."""
        try:
            async with self._turn:
                self._restart_timeouts()
                yield
        finally:
            self._restart_timeouts()

    @asynccontextmanager
    async def timeout(self, limit_s: float) -> AsyncIterator[None]:
        """A timeout that rests during each `turn`, and starts again after it."""
        async with asyncio.timeout(None if self._turn.locked() else limit_s) as timeout:
            self._timeouts[timeout] = limit_s
            try:
                yield
            finally:
                del self._timeouts[timeout]

    def _restart_timeouts(self) -> None:
        start = asyncio.get_running_loop().time()
        for timeout, limit_s in self._timeouts.items():
            if not timeout.expired():
                timeout.reschedule(None if self._turn.locked() else start + limit_s)
