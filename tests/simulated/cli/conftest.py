"""The fixtures of this folder. Its command lines run on a virtual clock."""

from support.cli.fixtures import home, vmferry
from support.virtual_clock import virtual_clock

__all__ = ["home", "virtual_clock", "vmferry"]
