"""The options of every command that changes a cluster."""

from __future__ import annotations

from collections.abc import Callable
from functools import update_wrapper
from typing import Any

import click
from msgspec import Struct

from tui.cli.context import takes_hosts
from tui.cli.options import DRY_RUN
from tui.cli.session import Session


class ChangeOptions(Struct, frozen=True):
    yes: bool
    allow_reboot: bool
    dry_run: bool
    as_json: bool
    allow_unchecked: bool
    verbose: bool
    allow_state_loss: bool
    allow_overfill: bool = False

    @property
    def err(self) -> bool:
        """Whether the plan goes to stderr: it is the result of a dry run only."""
        return self.as_json or not self.dry_run

    @property
    def shows_details(self) -> bool:
        return self.verbose or self.dry_run


ALLOW_UNCHECKED = click.option(
    "--allow-unchecked",
    is_flag=True,
    help="With --yes: go on although it could not be checked whether a guest's data is safe.",
)
ALLOW_STATE_LOSS = click.option(
    "--allow-state-loss",
    is_flag=True,
    help="With --yes: accept that guests lose what the plan names, such as the state of a TPM.",
)
ALLOW_OVERFILL = click.option(
    "--allow-overfill",
    is_flag=True,
    help="With --yes: accept that a node gets more VMs than it has free memory for.",
)
VERBOSE = click.option("--verbose", is_flag=True, help="Also show the steps and the commands.")


def takes_change_options(
    yes: str = "Do not ask. Refused if a guest would be rebooted.",
    allow_reboot: str | None = "With --yes: accept that guests are rebooted.",
    hosts: Callable[[Callable[..., int]], Callable[..., Any]] = takes_hosts,
) -> Callable[[Callable[..., int]], Callable[..., int]]:
    """Add these options and the HOST arguments to a command, which gets `ChangeOptions` after its
    session. `yes` and `allow_reboot` are their help texts; `None` hides the option. `hosts`:
    `takes_session` for a command without HOST arguments."""
    options = (
        click.option("--yes", is_flag=True, help=yes),
        click.option("--allow-reboot", is_flag=True, help=allow_reboot, hidden=not allow_reboot),
        ALLOW_OVERFILL,
        ALLOW_STATE_LOSS,
        ALLOW_UNCHECKED,
        DRY_RUN,
        VERBOSE,
        click.option("--json", "as_json", is_flag=True, help="One JSON object per line on stdout."),
        hosts,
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


takes_harmless_options = takes_change_options(yes="Do not ask.", allow_reboot=None)
