"""Commands that run through sudo.

A refusal cannot be recognized by its text, which may be in any language. Instead, `sudo -l` is
asked whether the command is allowed.
"""

from __future__ import annotations

from collections.abc import Sequence

from backends.backend import CommandResult
from backends.clusters.ssh.process_io import as_line
from backends.clusters.ssh.timeouts import Lifetime
from backends.model.errors import NotPermitted

_NO_SUDO = 3
_REFUSED = 4
_MISSING = 127

_QUESTION = f"""\
PATH=$PATH:/usr/sbin:/sbin
command -v sudo >/dev/null || exit {_NO_SUDO}
command -v "$1" >/dev/null || exit {_MISSING}
sudo -n -l -- "$@" >/dev/null 2>&1 || exit {_REFUSED}
"""


def with_lifetime(argv: Sequence[str], lifetime: Lifetime) -> Sequence[str]:
    """If the command is a shell, let that shell enforce the time limit.

    sudo passes SIGTERM only to the process that it started, and only root can end that one's
    children. Any other command stays unchanged, because sudoers may allow certain commands only.
    """
    return ["sh", "-c", lifetime.script(), "sh", *argv] if argv[0] == "sh" else argv


def may_be_refusal(answer: CommandResult) -> bool:
    """Whether the answer may come from sudo instead of the command."""
    return answer.exit_status in (1, _MISSING) and bool(answer.stderr) and not answer.stdout


def permission_query(argv: Sequence[str]) -> list[str]:
    """A command whose exit status says whether sudo allows `argv`. It runs without sudo."""
    return ["sh", "-c", _QUESTION, "sh", *argv]


def is_refusal(told: int | None) -> bool:
    """What the exit status of `permission_query` means."""
    return told in (_NO_SUDO, _REFUSED)


def raise_if_refused(answer: CommandResult, told: int, where: str) -> CommandResult:
    """Return the command's own answer. Raises `NotPermitted` if sudo did not run the command.

    `told`: the exit status of `permission_query`.
    """
    if told == _NO_SUDO:
        raise NotPermitted("sudo is not installed there", where=where, fix="log in as root")
    if told == _REFUSED:
        raise NotPermitted(
            f"sudo refuses: {as_line(answer.stderr)}",
            where=where,
            fix="allow it in sudoers with NOPASSWD, or log in as root",
        )
    return CommandResult(_MISSING, answer.stdout, answer.stderr) if told == _MISSING else answer
