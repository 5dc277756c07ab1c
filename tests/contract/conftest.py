"""The fixtures of this folder."""

from support.cli.fixtures import home, vmferry
from support.ssh.fixtures import serve, site

__all__ = ["home", "serve", "site", "vmferry"]
