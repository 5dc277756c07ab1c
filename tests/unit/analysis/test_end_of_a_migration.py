"""A migration has failed only if one of its operations has."""

import pytest

from backends.analysis.health.events import changes
from backends.model.cluster import VM, Cluster, Migration, Operation, Phase, VMState
from backends.model.replace import replace


@pytest.mark.parametrize(
    ("stop_rc", "arrival_rc", "kind"),
    [(0, 0, "migration-done"), (1, 0, "migration-failed"), (0, 1, "migration-failed")],
)
def test_a_status_that_lags_behind_the_history_is_no_failure(stop_rc, arrival_rc, kind):
    history = (
        Operation("bravo", "migrate_from", 7, arrival_rc, 0, 10.0, source="alpha", target="bravo"),
        Operation("alpha", "stop", 9, stop_rc, 0, 11.0),
    )
    vm = VM(id="web", domain="web", state=VMState.MIGRATING, node="bravo")
    before = Cluster(vms=(vm,), migrations=(Migration("web", "alpha", "bravo", Phase.STOPPING),))
    after = Cluster(vms=(replace(vm, state=VMState.STOPPING, history=history),))
    assert changes(before, after)[0].kind == kind
