"""The SSH configuration that applies to one host.

`ssh -G` prints it. It takes every `Match`, `Include` and system-wide file into account, and runs
the commands of `Match exec`. So vmferry supports whatever `ssh` supports. If no `ssh` is installed,
asyncssh reads the configuration, but it supports less of it.
"""

from __future__ import annotations

import os
import pwd
import subprocess
from pathlib import Path

from backends.clusters.ssh.login import Address, Settings
from backends.model.errors import BadConfiguration
from backends.model.failures import cite

_TOKENS = "ChiLlnpru"
"""The tokens of ssh_config(5) whose values are needed."""
_CARRIER, _OLD_CARRIER = "remotecommand", "controlpath"
"""Settings that `ssh -G` prints with their tokens expanded. The first needs OpenSSH 7.8; the second
hides the operator's ControlMaster."""
_PATIENCE_S = 10.0
"""Timeout for `ssh -G`, which may resolve names and run the commands of `Match exec`."""


def read_settings(address: Address, *, user: str | None, file: Path | None) -> Settings:
    """Read the SSH configuration for a host; `file` replaces the user's own. Blocking.

    Raises `BadConfiguration`.
    """
    if file is not None and not file.exists():
        raise BadConfiguration(f"there is no SSH configuration {file}")
    settings = _ask_openssh(address, user, file)
    if settings is None:
        # Imported late: it is needed only if no `ssh` is installed.
        from backends.clusters.ssh.config_fallback import read_by_asyncssh

        settings = read_by_asyncssh(address, user, file)
    return settings


def _ask_openssh(
    address: Address, user: str | None, file: Path | None, carrier: str = _CARRIER
) -> Settings | None:
    """Run `ssh -G`. The result is `None` if there is no `ssh` that can do this."""
    try:
        home = pwd.getpwuid(os.getuid()).pw_dir
    except KeyError:
        return None  # ssh refuses to work for a user who is not in passwd
    command = ["ssh", "-G", "-T", "-o", f"{carrier}=" + "|".join(f"%{each}" for each in _TOKENS)]
    if file is not None:
        command += ["-F", str(file)]
    if address.port is not None:
        command += ["-p", str(address.port)]
    if user is not None:
        command += ["-l", user]
    try:
        # In a session of its own, so that nothing that it runs can write to the terminal.
        answer = subprocess.run(
            [*command, address.host],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=_PATIENCE_S,
            start_new_session=True,
            check=False,
        )
    except OSError:
        return None  # not installed, or in a folder of PATH that this user may not enter
    except subprocess.TimeoutExpired:
        raise BadConfiguration(
            f"`ssh -G {address.host}` did not end within {_PATIENCE_S:g} s",
            where=address.host,
            fix="see what `Match exec` runs in the SSH configuration, and whether names resolve",
        ) from None
    complaint = os.fsdecode(answer.stderr)
    if answer.returncode:
        if "usage:" in complaint.lower():
            return None  # another program, or a release without -G
        if carrier == _CARRIER and (carrier in complaint or "unknown key %i" in complaint):
            return _ask_openssh(address, user, file, _OLD_CARRIER)
        lines = " ".join(complaint.split()) or f"`ssh -G` exited with {answer.returncode}"
        raise BadConfiguration(
            f"the SSH configuration cannot be used ({cite(lines)})",
            where=address.host,
            fix=f"`ssh -G {address.host}` says the same; correct the line that it names",
        )
    return parse(os.fsdecode(answer.stdout), home=home, host=address.host)


def parse(output: str, *, home: str, host: str) -> Settings:
    """Parse the output of `ssh -G`."""
    values: dict[str, list[str]] = {}
    for line in output.splitlines():
        keyword, _, value = line.partition(" ")
        values.setdefault(keyword.lower(), []).append(value)
    expanded = values.pop(_CARRIER, None) or values.pop(_OLD_CARRIER, [""])
    tokens = dict(zip(_TOKENS, expanded[0].split("|"), strict=False))
    values.pop("canonicalizehostname", None)  # ssh has already done this
    alias = values.get("hostkeyalias", [host])[0]
    jumps = values.get("proxyjump", [""])[0]
    return Settings(values, {**tokens, "%": "%", "d": home, "k": alias, "j": jumps})


def split_paths(value: str) -> list[str]:
    """Split a line of several paths. They are not quoted, and may contain spaces."""
    paths: list[str] = []
    for word in value.split(" "):
        if paths and not word.startswith(("/", "~", "$", "%")) and word.lower() != "none":
            paths[-1] += f" {word}"
        else:
            paths.append(word)
    return paths
