"""All checks of the doctor."""

from backends.doctor.checks.guest import (
    bindings,
    blockers,
    cpu,
    definitions,
    devices,
    jobs,
    memory,
    whereabouts,
)
from backends.doctor.checks.network import (
    alternatives,
    certificates,
    hosts,
    listener,
    membership,
    transport,
)
from backends.doctor.checks.resource import (
    cluster,
    config,
    constraints,
    dependencies,
    domain_file,
    fencing,
    on_fail,
    parameters,
    shutdown,
    timeouts,
)
from backends.doctor.checks.storage import locking, servers, suite

CHECKS = (
    whereabouts.CHECK,
    listener.CHECK,
    certificates.CHECK,
    transport.CHECK,
    hosts.CHECK,
    membership.CHECK,
    cluster.CHECK,
    fencing.CHECK,
    config.CHECK,
    alternatives.CHECK,
    constraints.CHECK,
    parameters.CHECK,
    domain_file.CHECK,
    definitions.CHECK,
    timeouts.CHECK,
    on_fail.CHECK,
    shutdown.CHECK,
    dependencies.CHECK,
    cpu.CHECK,
    devices.CHECK,
    bindings.CHECK,
    blockers.CHECK,
    jobs.CHECK,
    memory.CHECK,
    suite.CHECK,
    servers.CHECK,
    locking.CHECK,
)
