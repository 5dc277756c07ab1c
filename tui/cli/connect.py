"""Creates the backends of real clusters. The modules they need are imported only when they are
used."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tui.cli.config import Target

if TYPE_CHECKING:
    from backends.backend import Backend
    from backends.clusters.ssh import Login
    from backends.history.record import ClusterHistory
    from backends.history.report.history import ReportHistory


def connect_live(target: Target) -> Backend:
    """The backend of a cluster. Without hosts, it starts from this machine and not over SSH."""
    if target.report is not None:
        from backends.history.report.backend import ReportBackend

        return ReportBackend(_read_history(target))

    from backends.clusters.live.backend import LiveBackend
    from backends.clusters.ssh.import_asyncssh import import_asyncssh
    from backends.pacemaker.agents import Agents

    if target.hosts:
        import_asyncssh()  # now, or it would block the event loop
    return LiveBackend(
        target.hosts,
        _login(target),
        read_only=target.read_only,
        other_cib=target.other_cib,
        is_brief=target.is_brief,
        agents=Agents(target.agents),
    )


def connect_past(target: Target) -> ClusterHistory:
    """The history that the cluster's nodes have recorded."""
    if target.report is not None:
        return _read_history(target)

    from backends.clusters.live.history import SshHistorySource
    from backends.clusters.ssh import HostPool
    from backends.command_log import CommandLog
    from backends.history.remote import NodeHistory
    from backends.pacemaker.agents import Agents

    host_pool = HostPool(target.hosts, _login(target), CommandLog())
    return NodeHistory(SshHistorySource(lambda: host_pool), Agents(target.agents))


def _read_history(target: Target) -> ReportHistory:
    from backends.history.report.history import ReportHistory
    from backends.history.report.limited import LimitedHistory
    from backends.pacemaker.agents import Agents

    assert target.contents is not None and target.opened is not None
    history = ReportHistory if target.opened.limitation is None else LimitedHistory
    return history(target.contents, Agents(target.agents), target.opened)


def _login(target: Target) -> Login:
    from backends.clusters.ssh import Login
    from backends.clusters.ssh.credentials import Credentials
    from tui.cli.prompts import ask_on_terminal, has_terminal

    return Login(
        user=target.user,
        identity=target.identity,
        ssh_config=target.ssh_config,
        known_hosts=target.known_hosts,
        sudo=target.sudo,
        credentials=Credentials(ask_on_terminal if target.may_ask and has_terminal() else None),
    )
