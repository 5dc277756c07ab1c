"""Finds the cause in what virsh prints on stderr."""

from __future__ import annotations

import re

_RELAYED = re.compile(
    r"(?P<start>(?:Cannot recv data|End of file while reading data): )"
    r"(?P<said>(?:(?!\nerror: ).)*?)"
    r"(?P<end>: (?:Connection reset by peer|Input/output error))$",
    re.DOTALL | re.MULTILINE,
)
"""libvirt puts all of ssh's stderr into its own message, beginning with sshd's banner."""


def find_ssh_error(stderr: str) -> str:
    """Return the line that says why ssh has ended. Banners and warnings come before it."""
    lines = [line.strip() for line in stderr.splitlines() if line.strip()]
    telling = [line for line in lines if not line.startswith("Disconnected from ")] or lines
    return telling[-1] if telling else ""


def quotes_ssh(message: str) -> bool:
    return _RELAYED.search(message) is not None


def drop_banner(text: str) -> str:
    """Shorten each quotation of ssh in libvirt's messages to ssh's error."""
    return _RELAYED.sub(lambda it: it["start"] + find_ssh_error(it["said"]) + it["end"], text)


def find_virsh_error(stderr: str) -> str:
    """Return virsh's error in one line, without log lines of its library, and without the line
    that only says that it failed to connect."""
    lines = [line.strip() for line in drop_banner(stderr).splitlines()]
    errors = [line.removeprefix("error: ") for line in lines if line.startswith("error: ")]
    specific = [line for line in errors if "failed to connect to the hypervisor" not in line]
    return " ".join(specific or stderr.split())
