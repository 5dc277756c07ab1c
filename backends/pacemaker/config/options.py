"""Options as the scheduler applies them, with its defaults. `None` means unknown. Pure.

Source: `unpack_operation` of 2.1.5 and `pcmk__parse_on_fail` of 3.0.0.
"""

from __future__ import annotations

from collections.abc import Mapping

from backends.analysis.moves.verdict import DEFAULT_TIMEOUT_S
from backends.pacemaker.config.nvpairs import unsure
from backends.pacemaker.dates import parse_duration
from backends.pacemaker.releases import Release
from backends.pacemaker.xml import truth

RESTART = "restart"
_ON_FAIL = frozenset({"block", "fence", "ignore", "migrate", "stop", "standby", RESTART})
_LIKE_ALLOW_MIGRATE = ("allowmigrate", "allowmigration", "allowmigrations")


def allows_migration(meta: Mapping[str, str]) -> bool | None:
    if "allow-migrate" in unsure(meta):
        return None
    return truth(meta.get("allow-migrate")) is True


def describe_allow_migrate(meta: Mapping[str, str]) -> str:
    """Return what follows `allow-migrate is`, with a misspelt name if there is one."""
    if said := meta.get("allow-migrate"):
        return said
    for name in meta:
        is_alike = "".join(filter(str.isalpha, name.lower())) in _LIKE_ALLOW_MIGRATE
        if is_alike and name != "allow-migrate":
            return f"not set (Pacemaker ignores the misspelt {name})"
    return "not set"


def timeout_s(operation: Mapping[str, str]) -> float | None:
    if "timeout" in unsure(operation):
        return None
    return parse_duration(operation.get("timeout")) or DEFAULT_TIMEOUT_S


def on_fail(operation: Mapping[str, str], *, fencing: bool | None) -> str | None:
    """What Pacemaker does when a migrate_to or migrate_from fails."""
    if "on-fail" in unsure(operation):
        return None
    said = operation.get("on-fail", RESTART).lower()
    if said == "nothing":
        return "ignore"
    if said == "fence" and not fencing:
        return "stop" if fencing is False else None
    return said if said in _ON_FAIL else RESTART


_NOT_FOR_STOP = frozenset({"standby", "stop", "demote"})


def stop_on_fail(operation: Mapping[str, str], *, fencing: bool | None) -> str | None:
    """What Pacemaker does when a stop fails: it fences the node, or blocks the resource if fencing
    is off. The same applies to values that are not allowed for a stop."""
    said = operation.get("on-fail", "").lower()
    if "on-fail" not in unsure(operation) and (
        said == "nothing" or said in _ON_FAIL - _NOT_FOR_STOP
    ):
        return on_fail(operation, fencing=fencing)
    if "on-fail" in unsure(operation) or fencing is None:
        return None
    return "fence" if fencing else "block"


_AGENT_KEEPS_S = 5.0


def shutdown_limit_s(stop: Mapping[str, str], parameters: Mapping[str, str]) -> float | None:
    """How long a guest has to shut down before VirtualDomain cuts its power.

    The agent waits for the timeout of the stop operation minus 5 s (`VirtualDomain_stop`). With
    `force_stop` it does not wait.
    """
    if "force_stop" in unsure(parameters):
        return None
    if truth(parameters.get("force_stop")):
        return 0.0
    limit_s = timeout_s(stop)
    return None if limit_s is None else max(0.0, limit_s - _AGENT_KEEPS_S)


NO_QUORUM_POLICIES = frozenset({"stop", "freeze", "ignore", "demote", "suicide", "fence"})


_FENCES_ITSELF = frozenset({"suicide", "fence"})


def no_quorum_policy(
    options: Mapping[str, str], *, fencing: bool | None, had_quorum: bool
) -> str | None:
    """Pacemaker treats unknown values as `stop`. So it does with the values that fence this
    partition, if `fencing` is off or the cluster has never had quorum."""
    if "no-quorum-policy" in unsure(options):
        return None
    said = options.get("no-quorum-policy", "stop").lower()
    if said in _FENCES_ITSELF and (fencing is False or not had_quorum):
        return "stop"
    return said if said in NO_QUORUM_POLICIES else "stop"


STARTS_UNFENCED = frozenset({"nothing", "quorum"})
"""With these values of `requires`, a VM is started elsewhere before its lost node is fenced."""


def fences(options: Mapping[str, str], release: Release) -> bool | None:
    """Whether fencing is on. That is the default, also if the value of the option is invalid."""
    for name in release.options_of_fencing:
        if name in unsure(options):
            return None
        if name in options:
            return truth(options[name]) is not False
    return True


def startup_probes(options: Mapping[str, str]) -> bool | None:
    """Whether Pacemaker probes for resources without a history. That is the default."""
    name = "enable-startup-probes"
    return None if name in unsure(options) else truth(options.get(name)) is not False
