"""The secrets of one SSH login: passphrases, passwords, and answers to the server's questions."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence
from contextlib import AsyncExitStack, suppress
from pathlib import Path

import asyncssh

from backends.clusters.ssh.credentials import ATTEMPTS, REFUSED
from backends.clusters.ssh.login import Login
from backends.clusters.ssh.route import Route
from backends.model.prompts import Prompt

_PASSWORD = re.compile(r"(\S+'s )?password( for \S+)?: *", re.IGNORECASE)
"""Any other question may be for a one-time code, so its answer is never reused."""
_OPTIONAL = re.compile(r"optional|press enter", re.IGNORECASE)
"""Here an empty answer is an answer, as to SSSD's second factor."""


class Dialogue:
    """It takes its turn with the first secret that is needed, and keeps it until `end`."""

    def __init__(self, login: Login, way: Route) -> None:
        self._credentials = login.credentials
        self._way = way
        # What opens a jump host is not sent to the nodes, nor the other way round.
        realm = f"{way.host}:{way.port}" if login.is_jump else "nodes"
        self._password = login.credentials.password("ssh", realm, way.user)
        self._sent_password: str | None = None
        self._questions: list[str] = []
        self._turn: AsyncExitStack | None = None
        self.can_ask = login.credentials.can_ask and not way.batch_mode
        self.methods: list[str] = []
        """The methods besides keys that the server wanted, once for each attempt."""
        self.has_answered = False
        self.was_declined = False
        self.awaits_operator = False

    @property
    def is_repeatable(self) -> bool:
        """Whether this login needed nothing but keys and a password."""
        return all(_PASSWORD.fullmatch(question) for question in self._questions)

    async def begin(self, method: str) -> bool:
        """Whether to make an attempt with this method."""
        self.methods.append(method)
        exhausted = any(self._questions.count(each) >= ATTEMPTS for each in self._questions)
        if not self.can_ask or self.was_declined or exhausted:
            return False
        if self.methods.count(method) > (ATTEMPTS if self.has_answered else 1):
            return False  # a server may offer keyboard-interactive and have nothing to ask
        await self._take_turn()
        return True

    async def answer(
        self, explanation: str, questions: Sequence[tuple[str, bool]]
    ) -> list[str] | None:
        """`questions`: each with whether its answer may be shown. `None`: declined."""
        answers = []
        for question, echo in questions:
            answers.append(await self._answer_one(question.strip(), explanation, echo))
            if not answers[-1] and not _OPTIONAL.search(question):
                self.was_declined = True
                return None
            self.has_answered, explanation = True, ""
        return answers

    async def _answer_one(self, question: str, explanation: str, echo: bool) -> str:
        if question in self._questions:
            explanation = f"{REFUSED}\n{explanation}"
        self._questions.append(question)
        if echo or not _PASSWORD.fullmatch(question):
            return await self._ask(question, explanation, is_secret=not echo)
        if self._sent_password:
            self._password.record_refused()
        self._sent_password = self._password.reusable or await self._ask(question, explanation)
        return self._sent_password

    async def unlock(self, path: Path) -> asyncssh.SSHKey | None:
        """Decrypt a key, once for all hosts."""
        keys = self._credentials.private_keys
        if path not in keys:
            await self._take_turn()
        if path not in keys:
            keys[path] = await self._decrypt(path)
        return keys[path]

    async def _decrypt(self, path: Path) -> asyncssh.SSHKey | None:
        for attempt in range(ATTEMPTS):
            passphrase = await self._ask(f"Passphrase of {path}:", REFUSED if attempt else "")
            if not passphrase:
                break
            with suppress(OSError, ValueError):
                return await asyncio.to_thread(asyncssh.read_private_key, path, passphrase)
        return None

    async def end(self, *, logged_in: bool) -> None:
        if self._sent_password and logged_in:
            self._password.record_accepted(self._sent_password)
        elif self._sent_password:
            self._password.record_refused()
        self.can_ask = False
        if self._turn is not None:
            await self._turn.aclose()

    async def _ask(self, question: str, explanation: str, *, is_secret: bool = True) -> str:
        if not self._way.may_prompt:
            return ""
        host = f"{self._way.user}@{self._way.address.host}"
        self.awaits_operator = True
        answer = await self._credentials.ask(Prompt(host, question, explanation.strip(), is_secret))
        self.awaits_operator = False
        return answer

    async def _take_turn(self) -> None:
        if self._turn is None:
            self._turn, self.awaits_operator = AsyncExitStack(), True
            await self._turn.enter_async_context(self._credentials.turn())
            self.awaits_operator = False
            if not self.can_ask:  # the login has ended meanwhile
                await self._turn.aclose()
                raise asyncio.CancelledError
