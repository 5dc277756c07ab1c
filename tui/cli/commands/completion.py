"""`vmferry completion`: the script that makes a shell complete commands, options and names."""

from __future__ import annotations

import click
from click.shell_completion import get_completion_class

from tui.cli.context import takes_session
from tui.cli.options import Command
from tui.cli.session import Session


class CompletionCommand(Command):
    common_sections = ()


@click.command(
    cls=CompletionCommand,
    examples={
        'eval "$(vmferry completion bash)"': "Add this to ~/.bashrc",
        'eval "$(vmferry completion zsh)"': "Add this to ~/.zshrc, after compinit",
        "vmferry completion fish > ~/.config/fish/completions/vmferry.fish": "Run this once",
    },
)
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
@takes_session
def completion(session: Session, shell: str) -> int:
    """Print the script that sets up tab completion for vmferry in SHELL.

    The names of VMs and nodes come from the cluster. If the cluster does not respond within about a
    second, the names from its last response are used.
    """
    from tui.cli.entry import COMPLETE
    from tui.cli.group import vmferry

    kind = get_completion_class(shell)
    assert kind is not None
    click.echo(kind(vmferry, {}, "vmferry", COMPLETE).source(), nl=False)
    return 0
