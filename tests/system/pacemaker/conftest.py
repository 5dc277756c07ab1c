"""The fixtures of this folder."""

from support.pacemaker.fixtures import tools

__all__ = ["tools"]
