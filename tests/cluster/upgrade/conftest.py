"""The fixtures of this folder."""

from support.upgrade.fixtures import aftermath, connect, journal, mixed_lab, upgrading

__all__ = ["aftermath", "connect", "journal", "mixed_lab", "upgrading"]
