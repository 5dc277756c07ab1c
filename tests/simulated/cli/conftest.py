"""The fixtures of this folder."""

from support.cli.fixtures import home, vmferry

__all__ = ["home", "vmferry"]
