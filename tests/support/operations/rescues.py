"""The states and helpers that the tests of a rescue's steps share."""

import asyncio
from contextlib import nullcontext

import pytest

from backends.model.change import Hold
from backends.model.cluster import Constraint, ConstraintKind, Migration, Operation, Phase
from backends.model.commands import history_commands
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.operations.checks.safeguards import Safeguard
from support.operations.scripted import HELD, OWN_RUN
from support.operations.states import BLOCKED, FAILED_COPY, HEALTHY, hold, with_records, with_vm

GUARDED = with_vm(HEALTHY, **HELD)
FAILED = with_vm(HEALTHY, **BLOCKED)
ON_BRAVO = {"node": "bravo", "nodes": ("bravo",)}
STARTED = Operation("alpha", "start", 3, 0, 0, 1.0)
PREFER = Constraint("cli-prefer-web1", "web1", "bravo", ConstraintKind.PREFER)
BAN = Constraint("cli-ban-web1-on-alpha", "web1", "alpha", ConstraintKind.BAN)

DB = Hold("db")
HOLD_DB = DB.begin("web1")
PROBE_DB = history_commands.reprobe("db")
STOP_DB = Action(ActionKind.STOP, "db", "bravo")
MIGRATE_DB = Action(ActionKind.MIGRATE, "db", "bravo", "charlie")
TRIP_OF_DB = Migration("db", "bravo", "charlie", Phase.COPYING)
PROTECTION = Safeguard("web1", 500, protect=True, dependents=("db",))


def fail_the_copy(cluster):
    return replace(with_vm(cluster, history=(FAILED_COPY,)), migrations=())


def set_guard(cluster):
    return with_records(with_vm(cluster, **HELD), hold("web1", "web1", run=OWN_RUN))


def web1(backend):
    return backend.cluster.vm("web1")


def raising(error):
    return pytest.raises(error) if error else nullcontext()


def predicting(command, *actions, unless=None):
    return lambda commands: actions if command in commands and unless not in commands else ()


async def is_waiting(step, seconds=10):
    try:
        await asyncio.wait_for(step, seconds)
    except TimeoutError:
        return True
    return False
