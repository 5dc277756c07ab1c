"""The fixtures of this folder."""

from support.engine.fixtures import aftermath, colleague, connect, journal, operator, vmferry

__all__ = ["aftermath", "colleague", "connect", "journal", "operator", "vmferry"]
