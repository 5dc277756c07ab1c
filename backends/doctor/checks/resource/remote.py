"""Pacemaker has to notice the loss of a remote node, and to connect again once that is back."""

from __future__ import annotations

from collections.abc import Iterator

from backends.analysis.remote import find_connection
from backends.doctor.check import Check
from backends.doctor.context import CheckContext
from backends.doctor.resources import Resource
from backends.model.commands import resource_commands
from backends.model.findings import Finding, Fix, State, Topic
from backends.model.impact import HARMLESS, UNPROTECTED
from backends.pacemaker.dates import parse_interval
from backends.pacemaker.xml import truth

_CHECK = "remote connection"


def judge(context: CheckContext) -> Iterator[Finding]:
    is_fatal = truth(context.configuration.options.get("start-failure-is-fatal")) is not False
    for name in (node.name for node in context.cluster.nodes):
        connection = context.configuration.resources.get(name)
        if connection is None or find_connection(context.cluster, name) is None:
            continue
        if not connection.is_monitored:
            yield _report_unmonitored(name)
        if is_fatal and not _is_retried(connection):
            yield _report_given_up(name)


def _is_retried(connection: Resource) -> bool:
    pauses = connection.parameters.get("reconnect_interval"), connection.meta.get("failure-timeout")
    return any(map(parse_interval, pauses))


def _report_given_up(name: str) -> Finding:
    command = resource_commands.set_parameter(name, "reconnect_interval", "60s")
    return Finding(
        Topic.RESOURCE,
        _CHECK,
        State.WARNING,
        f"the connection to {name} has no reconnect_interval",
        "after a crash, each cluster node tries to connect only once. If the node is still booting "
        "then, it stays offline until somebody runs `vmferry cleanup` for it",
        fixes=(Fix((str(command),)),),
        impact=HARMLESS,
    )


def _report_unmonitored(name: str) -> Finding:
    return Finding(
        Topic.RESOURCE,
        _CHECK,
        State.WARNING,
        f"the connection to {name} has no recurring monitor, or that is disabled",
        "if the node fails, Pacemaker does not notice, and does not restart its VMs",
        fixes=(Fix((f"# give {name} an enabled monitor with interval=60s timeout=30s",)),),
        impact=UNPROTECTED,
    )


CHECK = Check(Topic.RESOURCE, _CHECK, judge)
