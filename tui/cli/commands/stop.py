"""`vmferry stop`: shut a VM down, or cut its power."""

from __future__ import annotations

import click

from backends.model.change import ChangeKind
from backends.operations.workflows.change.commands import plan_change
from tui.cli.options import Command
from tui.cli.runner.change import run_change, takes_consent
from tui.cli.runner.lists import VMS
from tui.cli.runner.options import ChangeOptions
from tui.cli.session import Session


@click.command(
    cls=Command,
    examples={
        "vmferry stop web1": "Shut web1 down",
        "vmferry stop web1,web2 alpha": "Shut both VMs down, in alpha's cluster",
        "vmferry stop web1 --power-off": "Cut the power to a guest that is not responding",
    },
)
@VMS
@click.option(
    "--power-off",
    is_flag=True,
    help="Cut the power instead of shutting down. Unsaved data is lost.",
)
@takes_consent
def stop(session: Session, given: ChangeOptions, vm: str, power_off: bool) -> int:
    """Shut VM down, and keep it stopped until you run `vmferry start`.

    VM can also be another resource, a group or a clone.

    vmferry shows which other guests would be stopped because they depend on VM, and asks for
    confirmation.
    """
    kind = ChangeKind.POWER_OFF if power_off else ChangeKind.STOP
    return run_change(
        session,
        given,
        "stop",
        vm,
        lambda cluster, name: plan_change(cluster, kind, name),
    )
