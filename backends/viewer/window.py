"""Runs virt-viewer on this machine."""

from __future__ import annotations

import asyncio
import os
import shlex
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path
from subprocess import DEVNULL

import platformdirs

from backends.model.access import Access
from backends.model.errors import CommandFailed
from backends.model.failures import cite
from backends.viewer.command import PROGRAM, build_command, list_file_settings, name_destination

_USUAL_CONFIGURATION = ("Include ~/.ssh/config", "Include /etc/ssh/ssh_config")
_SSH_LOG, _VIEWER_LOG = "ssh.log", "viewer.log"
_LONGEST_REASON = 300


def find_obstacle(access: Access) -> str | None:
    """Say why no window can open on this machine; `None` if one can."""
    if not (os.environ.get("DISPLAY") or os.environ.get("WAYLAND_DISPLAY")):
        return "There is no graphical display here."
    for program in (PROGRAM,) if access.is_local else (PROGRAM, "ssh"):
        if shutil.which(program) is None:
            return f"{program} is not installed here."
    return None


async def show_window(access: Access, domain: str) -> None:
    """Show a domain until its window is closed. Cancelling closes it. Raises `CommandFailed`."""
    try:
        # Not in /tmp, where many sites let no script run.
        cache = platformdirs.user_cache_path("vmferry")
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix="viewer-", dir=cache) as name:
            folder = Path(name)
            _write_ssh_wrapper(folder, access)
            # With --reconnect it outlasts its guest, so an exit is the operator's, or a failure.
            code = await _run(build_command(access, domain, "--reconnect"), folder)
            reason = _read_reason(folder)
    except OSError as error:
        raise CommandFailed(f"{PROGRAM} cannot be started ({cite(str(error))})") from error
    if code != 0:
        ended = f"{PROGRAM} ended with exit code {code}"
        raise CommandFailed(f"{ended} ({cite(reason)})" if reason else ended)


def _write_ssh_wrapper(folder: Path, access: Access) -> None:
    """Write an `ssh` that adds vmferry's login, since virt-viewer has no options for that."""
    ssh = shutil.which("ssh")
    if ssh is None:
        return
    words = [ssh, "-a", "-E", str(folder / _SSH_LOG)]
    if settings := list(list_file_settings(access)):
        # Unlike options, a file also applies to jump hosts.
        if access.ssh_config is None:
            settings += _USUAL_CONFIGURATION
        (folder / "config").write_text("\n".join(settings) + "\n")
        words += ["-F", str(folder / "config")]
    if access.through is not None:
        words += ["-J", name_destination(access.through)]
    wrapper = folder / "ssh"
    wrapper.write_text(f'#!/bin/sh\nexec {shlex.join(words)} "$@"\n')
    wrapper.chmod(0o700)


async def _run(command: tuple[str, ...], folder: Path) -> int:
    with (folder / _VIEWER_LOG).open("wb") as log:
        process = await asyncio.create_subprocess_exec(
            *command,
            stdin=DEVNULL,
            stdout=DEVNULL,
            stderr=log,
            env={**os.environ, "PATH": os.pathsep.join([str(folder), *os.get_exec_path()])},
            start_new_session=True,  # ssh must not ask for a password on the board's terminal
        )
    try:
        return await process.wait()
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                process.kill()  # its tunnels end with their input
            await process.wait()


def _read_reason(folder: Path) -> str:
    """Return the last complaint of ssh, or else that of the viewer."""
    for name in (_SSH_LOG, _VIEWER_LOG):
        with suppress(FileNotFoundError):
            if lines := (folder / name).read_text(errors="replace").strip().splitlines():
                return lines[-1][:_LONGEST_REASON]
    return ""
