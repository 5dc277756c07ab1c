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
        'eval "$(vmferry completion bash)"': "In ~/.bashrc",
        'eval "$(vmferry completion zsh)"': "In ~/.zshrc, after compinit",
        "vmferry completion fish > ~/.config/fish/completions/vmferry.fish": "Once, for fish",
    },
)
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
@takes_session
def completion(session: Session, shell: str) -> int:
    """Print the script that makes SHELL complete what you type after `vmferry`.

    The names of VMs and nodes come from the cluster if it answers within a second or so, otherwise
    from its last answer.
    """
    from tui.cli.entry import COMPLETE
    from tui.cli.group import vmferry

    kind = get_completion_class(shell)
    assert kind is not None
    click.echo(kind(vmferry, {}, "vmferry", COMPLETE).source(), nl=False)
    return 0
