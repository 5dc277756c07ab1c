"""The options of every command that changes a cluster, and what follows from them."""

from __future__ import annotations

from collections.abc import Callable
from functools import update_wrapper
from typing import Any

import click
from msgspec import Struct

from backends.backend import Backend
from backends.model.errors import Refused
from tui.cli.config import Target
from tui.cli.context import takes_hosts
from tui.cli.options import DRY_RUN
from tui.cli.runner.consent import consent
from tui.cli.runner.progress import ProgressPrinter
from tui.cli.session import Session


class ChangeOptions(Struct, frozen=True):
    yes: bool
    allow_reboot: bool
    dry_run: bool
    as_json: bool

    @property
    def err(self) -> bool:
        """Whether the plan goes to stderr: it is the result of a dry run only."""
        return self.as_json or not self.dry_run

    def connect(self, session: Session, command: str) -> tuple[Backend, ProgressPrinter]:
        """A backend that is not open yet. Raises `Refused` if the command may not write."""
        target = session.prepare()
        if not self.dry_run:
            _require_writing(target, command)
        return session.connect(target), ProgressPrinter(as_json=self.as_json)

    async def consent(
        self, name: str, reboots: tuple[str, ...], question: str, accepted: str = "the reboot"
    ) -> None:
        """See `consent`."""
        await consent(
            name,
            reboots,
            yes=self.yes,
            allow_reboot=self.allow_reboot,
            question=question,
            accepted=accepted,
        )


def takes_change_options(
    yes: str = "Do not ask. Refused if a guest would be rebooted.",
    allow_reboot: str = "With --yes: accept that guests are rebooted.",
) -> Callable[[Callable[..., int]], Callable[..., int]]:
    """Add these options and the HOST arguments to a command, which gets `ChangeOptions` after its
    session. `yes` and `allow_reboot` are their help texts."""
    options = (
        click.option("--yes", is_flag=True, help=yes),
        click.option("--allow-reboot", is_flag=True, help=allow_reboot),
        DRY_RUN,
        click.option("--json", "as_json", is_flag=True, help="One JSON object per line on stdout."),
        takes_hosts,
    )

    def add(function: Callable[..., int]) -> Callable[..., int]:
        def called(session: Session, /, **parameters: Any) -> int:
            given = {name: parameters.pop(name) for name in ChangeOptions.__struct_fields__}
            return function(session, ChangeOptions(**given), **parameters)

        command = update_wrapper(called, function)
        for option in reversed(options):
            command = option(command)
        return command

    return add


def _require_writing(target: Target, command: str) -> None:
    """Raises `Refused` if an option or the configuration says read-only."""
    if target.read_only:
        raise Refused(
            f"read-only: {command} would change the cluster",
            fix="leave out --read-only, here or in the configuration file",
        )
