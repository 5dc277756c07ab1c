"""The fixtures of this folder."""

from support.cli.fixtures import home, vmferry
from support.pacemaker.fixtures import tools

__all__ = ["home", "tools", "vmferry"]
