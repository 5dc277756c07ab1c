"""The fixtures of this folder."""

from support.cli.fixtures import home

__all__ = ["home"]
