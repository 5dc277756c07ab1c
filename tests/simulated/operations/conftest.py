"""The fixtures of this folder."""

from support.operations.fixtures import backend, journal

__all__ = ["backend", "journal"]
