"""The `migrate_target` of an old operation does not say where a guest runs."""

import pytest

from backends.history.timeline.vm_events import active_on
from support.history.cibs import cib, operation, taken

LEFT = operation("migrate_to", 100, call=10, to="bravo")
STOPPED = operation("stop", 105, call=11, to="bravo")


@pytest.mark.parametrize(
    ("on_source", "fenced", "expected"),
    [
        pytest.param([LEFT], [], ("bravo",), id="arrival not recorded yet"),
        pytest.param([LEFT], ["bravo"], (), id="target fenced on arrival"),
        pytest.param([LEFT, STOPPED], [], (), id="target back without its history"),
    ],
)
def test_target_counts_only_while_the_guest_is_arriving(on_source, fenced, expected):
    recorded = taken(cib(200, {("web", "alpha"): on_source}, fenced=fenced), 200)
    assert active_on(recorded, "web") == expected
