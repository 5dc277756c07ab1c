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
    help="With --yes: continue even if vmferry could not check that a guest's data is safe.",
)
ALLOW_STATE_LOSS = click.option(
    "--allow-state-loss",
    is_flag=True,
    help="With --yes: allow guests to lose the state that the plan lists, such as the contents of "
    "a TPM.",
)
ALLOW_OVERFILL = click.option(
    "--allow-overfill",
    is_flag=True,
    help="With --yes: allow a node to get more VMs than it has free memory for.",
)
VERBOSE = click.option("--verbose", is_flag=True, help="Also show the steps and the commands.")


def takes_change_options(
    yes: str = "Do not ask for confirmation. The command is refused if a guest would be rebooted.",
    allow_reboot: str | None = "With --yes: allow guests to be rebooted.",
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
        click.option("--json", "as_json", is_flag=True, help="Print JSON, one object per line."),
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


takes_harmless_options = takes_change_options(yes="Do not ask for confirmation.", allow_reboot=None)
