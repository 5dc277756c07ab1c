"""What was probably meant by a command or an option that does not exist."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Sequence
from difflib import get_close_matches
from itertools import takewhile
from pathlib import Path

import click

from tui.synonyms import OTHER_WORDS

_OPTIONS = {"help": "--help", "version": "--version"}
_HOSTS = frozenset({"consul"})
"""Usual names of hosts that look like a misspelt command."""
_NOT_ONLY_FOR_VMS = {"restart": ("reboot", "reset"), "stop": ("shutdown",), "start": ("boot",)}
"""The other words for a command that are also said of nodes. Only the cluster could tell which is
meant, and it has not been asked yet."""
_FOR_THE_CLUSTER = {
    "restart": "rolling-reboot",
    "stop": "shutdown-cluster",
    "start": "start-cluster",
}
_CLOSE = 0.75
"""How similar two words are, from 0 to 1, so that one may be a misspelling of the other."""


def intended_command(word: str, commands: Collection[str]) -> str | None:
    """The command, `--help` or `--version` that this word probably stands for."""
    word = word.lower()
    known = {**OTHER_WORDS, **_OPTIONS, **{command: command for command in commands}}
    if word in known:
        return known[word]
    if word in _HOSTS or not word.isalpha():  # hosts have digits and dots, misspelt commands none
        return None
    swapped = [command for command in commands if sorted(command) == sorted(word)]
    close = get_close_matches(word, known, 1, _CLOSE) or swapped
    return known[close[0]] if close else None


def suggest(
    word: str,
    intended: str,
    arguments: Sequence[str],
    commands: Collection[str],
    program: str = "vmferry",
) -> str:
    """Quote the command lines that were probably meant. `help move` becomes `move --help`."""

    def quote(*words: str) -> str:
        return f"`{program} {shlex.join(words)}`"

    if intended in _OPTIONS.values():
        return quote(*(each for each in arguments[:1] if each in commands), intended)
    if not get_close_matches(word.lower(), _NOT_ONLY_FOR_VMS.get(intended, ()), 1, _CLOSE):
        return quote(intended, *arguments)

    # Options are left out: a --yes that was meant for a VM must not be pasted for the cluster.
    names = list(takewhile(lambda each: not each.startswith("-"), arguments))
    wider = _FOR_THE_CLUSTER[intended]
    if names == ["cluster"]:
        return quote(wider)
    for_vm = f"{quote(intended, *names or ['VM'])} for a VM"
    if wider == "rolling-reboot":
        return f"{for_vm}, or {quote(wider, *names or ['NODE'])} for a node"
    return f"{for_vm}, or {quote(wider)} for the whole cluster"


def is_known_host(word: str, ssh_config: Path | None, known_hosts: Path | None) -> bool:
    """Whether the SSH configuration has a host of this name, or its host key is known."""
    from backends.clusters.ssh import Login
    from backends.clusters.ssh.known_hosts import trusted
    from backends.clusters.ssh.login import Address
    from backends.clusters.ssh.route import route
    from backends.model.errors import VmferryError
    from tui.cli.ssh_hosts import configured_hosts

    if word in configured_hosts(ssh_config):
        return True
    try:
        way = route(Login(ssh_config=ssh_config, known_hosts=known_hosts), Address.parse(word))
        found = trusted(
            way.known_hosts.read(), way.alias or way.host, None if way.port == 22 else way.port
        )
    except VmferryError:
        return False
    return bool(found.keys or found.signers)


def intended_option(error: click.NoSuchOption) -> str | None:
    """What was probably meant by an option that the command does not have."""
    if error.ctx is None:
        return None
    typed, command = error.option_name, error.ctx.command
    if isinstance(command, click.Group):
        for name in command.list_commands(error.ctx):
            each = command.get_command(error.ctx, name)
            if each is not None and typed in _long_options(each, error.ctx):
                return f"put it after the command: `{error.ctx.command_path} {name} {typed}`"
    names = {name.lstrip("-"): name for name in _long_options(command, error.ctx)}
    word = typed.lstrip("-")
    if len(word) == 1:
        close = [name for name in names if name.startswith(word)]
    else:
        close = get_close_matches(word, names, cutoff=_CLOSE)
    return f"did you mean {' or '.join(names[name] for name in close)}?" if close else None


def _long_options(command: click.Command, ctx: click.Context) -> list[str]:
    options = (name for parameter in command.get_params(ctx) for name in parameter.opts)
    return [name for name in options if name.startswith("--")]
