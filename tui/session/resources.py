"""Keeps what the configuration says of the resources, for the view that lists them."""

from __future__ import annotations

from backends.aio.threads import run_in_thread
from backends.model.cluster import Cluster
from backends.model.errors import VmferryError
from backends.model.resources import ResourceSettings
from tui.session.runner import ActionRunner

GROUP = "resource settings"


class ResourceSettingsService:
    """Parses the configuration again only after it has changed. No node is asked for it."""

    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner
        self.settings = ResourceSettings()
        self._read: object = None
        """What `settings` belongs to."""
        self._reading = False

    def follow(self, cluster: Cluster) -> None:
        """Parse it if necessary. Only the open view calls this."""
        if not self._reading and _configuration_version(cluster) != self._read:
            self._reading = True
            self._runner.ui.run_in_background(GROUP, self._parse)

    async def _parse(self) -> None:
        backend = self._runner.backend
        self._read = _configuration_version(backend.cluster)
        try:
            text = await backend.configuration()
            self.settings = await run_in_thread(_parse_cib, text)
        except VmferryError:
            self.settings = ResourceSettings()  # the states are shown without it
        finally:
            self._reading = False
        self._runner.ui.redraw()


def _configuration_version(cluster: Cluster) -> object:
    """The version of the configuration. Changes of the status do not count."""
    version = cluster.version
    return version and (version.admin_epoch, version.epoch), cluster.history_position


def _parse_cib(text: bytes) -> ResourceSettings:
    # Imported late: the first board does not wait for it.
    from backends.pacemaker.cib.resource_settings import parse_resource_settings

    return parse_resource_settings(text)
