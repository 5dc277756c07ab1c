"""An explanation advises only what does no harm now."""

from __future__ import annotations

from backends.analysis.placement import of_vm
from backends.history.why.advice import advisable
from backends.model.cluster import Migration, Phase
from backends.model.explanation import Explanation, Remainder
from backends.model.replace import replace
from support.core.clusters import make_cluster
from unit.analysis.test_deliberate_constraints import ban, did, prefer, web1

LEFT = Remainder("cli-prefer-web1 is still set", "vmferry clear web1", "c", "web1")
FOUND = Explanation("web1", remainders=(LEFT, Remainder("alpha is still in standby")))


def test_the_constraint_of_a_running_migration_is_not_to_be_removed() -> None:
    resting = make_cluster(web1(prefer("bravo")))
    migration = Migration("web1", "alpha", "bravo", Phase.COPYING, 30, 100)
    moving = replace(resting, migrations=(migration,))
    assert advisable(FOUND, resting) == FOUND
    assert advisable(FOUND, moving).remainders == FOUND.remainders[1:]
    told = of_vm(moving, moving.vms[0], None).text
    assert told == "web1 is migrating from alpha to bravo, 70 % copied"


def test_constraints_that_seem_to_be_deliberate_are_said_to_be() -> None:
    history = tuple(did(node, "monitor", 5) for node in ("bravo", "charlie"))
    cluster = make_cluster(web1(ban("bravo"), ban("charlie"), history=history))
    (left, _) = advisable(FOUND, cluster).remainders
    assert left == replace(LEFT, text=f"{LEFT.text}, perhaps on purpose")
