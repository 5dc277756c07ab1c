"""The fixtures of this folder."""

from support.ssh.fixtures import alpha, connect, host, serve, site

__all__ = ["alpha", "connect", "host", "serve", "site"]
