"""Hands over from the board of one configured cluster to that of another."""

from __future__ import annotations

from tui.cli.config import Options, resolve


class ClusterSwitch:
    """Remembers where the operator wants to go when a board has closed."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self.wanted: Options | None = None
        self.theme: str | None = None

    def choose(self, name: str, theme: str) -> None:
        """Choose the next cluster. Raises `BadConfiguration`, while the old board can show it."""
        given = self._options
        # A login or --no-protect was meant for the first cluster. --read-only is a promise for the
        # whole run.
        options = Options(
            cluster=name, config=given.config, log=given.log, read_only=given.read_only
        )
        resolve(options)
        self.wanted, self.theme = options, theme
