"""Commands that run through sudo.

A refusal cannot be recognized by its text, which may be in any language. Instead, `sudo -l` is
asked whether the command is allowed. Only prompts and advice go by its English messages.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Awaitable, Callable, Sequence

from backends.backend import CommandResult
from backends.clusters.ssh.credentials import ATTEMPTS, REFUSED, Credentials
from backends.clusters.ssh.process_io import as_line
from backends.clusters.ssh.timeouts import Lifetime
from backends.model.errors import NotPermitted
from backends.model.failures import cite
from backends.model.prompts import Prompt

_NO_SUDO = 3
_REFUSED = 4
_MISSING = 127

_QUESTION = f"""\
PATH=$PATH:/usr/sbin:/sbin
command -v sudo >/dev/null || exit {_NO_SUDO}
command -v "$1" >/dev/null || exit {_MISSING}
%s -l -- "$@" >/dev/null 2>&1 || exit {_REFUSED}
"""


_WITH_PASSWORD = """\
IFS= read -r password || exit
export LC_ALL='' LANGUAGE='' LC_MESSAGES=C SUDO_ASKPASS=/bin/bash
exec 3<&0
printf '%s\\n' "$password" |
  sh -c 'BASH_ENV=/proc/$$/fd/5 sudo -A -p /dev/null "$@"; exit' sh "$@" 4<&0 <&3 5<<'END'
echo "#vmferry askpass" >&2
exec cat "${BASH_ENV%5}4"
END
"""
"""Runs sudo with the password that is the first line of stdin. With `sudo -S`, a command that needs
no password would get it as input, and after a refusal the input would be tried as passwords.

The askpass program has to ignore its argument, the prompt, to which sudo-rs adds words of its own.
A temporary script would fail under `noexec`. So it is bash, which runs `BASH_ENV` before it looks
at arguments. That prints the pipe, which has one attempt in it. Its line on stderr marks the end
of sudo's lecture, for `drop_warnings`."""
_WANTS_PASSWORD = re.compile(rb"(password|authentication) is required")
_WRONG_PASSWORD = re.compile(rb"^sudo.*(incorrect password|Authentication failed)", re.MULTILINE)
_WANTS_TERMINAL = re.compile(rb"^sudo.*must have a tty", re.MULTILINE)
_NOT_ALLOWED = re.compile(rb"not in the sudoers|is not allowed to|may not run sudo|can't do that")
_NOTHING = ("--", "sh", "-c", ":")


def prefix(password: str | None) -> tuple[str, ...]:
    """The words that start sudo. A password is not among them: it goes to stdin."""
    return ("sh", "-c", _WITH_PASSWORD, "sh") if password else ("sudo", "-n")


async def obtain_password(
    credentials: Credentials,
    host: str,
    run: Callable[[Sequence[str], str | None], Awaitable[CommandResult]],
) -> str | None:
    """A password that sudo has accepted; `None` if it needs none, or has got none.

    `run(argv, password)` runs a command on the host.
    """
    answer = await run(("env", "LC_ALL=C", *prefix(None), *_NOTHING), None)
    if not _WANTS_PASSWORD.search(answer.stderr):
        return None
    shared = credentials.password("sudo")
    async with credentials.turn():
        for attempt in range(ATTEMPTS):
            prompt = Prompt(host, "Password for sudo:", REFUSED if attempt else "")
            password = shared.reusable or await credentials.ask(prompt)
            if not password:
                break
            answer = await run((*prefix(password), *_NOTHING), password)
            if answer.exit_status == 0:
                shared.record_accepted(password)
                return password
            shared.record_refused()
            if not is_wrong_password(answer):
                raise_if_refused(answer, _REFUSED, host)
    return None


def is_wrong_password(answer: CommandResult) -> bool:
    return bool(_WRONG_PASSWORD.search(answer.stderr))


def with_lifetime(argv: Sequence[str], lifetime: Lifetime) -> Sequence[str]:
    """If the command is a shell, let that shell enforce the time limit.

    sudo passes SIGTERM only to the process that it started, and only root can end that one's
    children. Any other command stays unchanged, because sudoers may allow certain commands only.
    """
    return ["sh", "-c", lifetime.script(), "sh", *argv] if argv[0] == "sh" else argv


def may_be_refusal(answer: CommandResult) -> bool:
    """Whether the answer may come from sudo instead of the command."""
    return answer.exit_status in (1, _MISSING) and bool(answer.stderr) and not answer.stdout


def permission_query(argv: Sequence[str], password: str | None) -> list[str]:
    """A command whose exit status says whether sudo allows `argv`. It runs without sudo."""
    return ["sh", "-c", _QUESTION % shlex.join(prefix(password)), "sh", *argv]


def is_refusal(query_status: int | None) -> bool:
    """What the exit status of `permission_query` means."""
    return query_status in (_NO_SUDO, _REFUSED)


def raise_if_refused(answer: CommandResult, query_status: int, where: str) -> CommandResult:
    """Return the command's own answer. Raises `NotPermitted` if sudo did not run the command.

    `query_status`: the exit status of `permission_query`.
    """
    if query_status == _NO_SUDO:
        raise NotPermitted("sudo is not installed there", where=where, fix="log in as root")
    if query_status == _REFUSED or _WANTS_TERMINAL.search(answer.stderr):
        raise NotPermitted(
            f"sudo refuses ({cite(as_line(answer.stderr))})",
            where=where,
            fix=_advise(answer.stderr),
        )
    return (
        CommandResult(_MISSING, answer.stdout, answer.stderr)
        if query_status == _MISSING
        else answer
    )


def _advise(refusal: bytes) -> str:
    if _WANTS_TERMINAL.search(refusal):
        remedy = "exempt this user from requiretty in sudoers (`Defaults:USER !requiretty`)"
    elif _NOT_ALLOWED.search(refusal):
        remedy = "allow this user `sh` and that command in sudoers"
    else:
        remedy = "type its password on a terminal, allow it in sudoers with NOPASSWD"
    return f"{remedy}, or log in without --sudo as a member of haclient and libvirt"
