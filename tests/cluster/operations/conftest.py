"""The fixtures of this folder."""

from support.engine.fixtures import aftermath, connect, journal

__all__ = ["aftermath", "connect", "journal"]
