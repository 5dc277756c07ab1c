"""The fixtures of this folder."""

from support.live.fixtures import connect

__all__ = ["connect"]
