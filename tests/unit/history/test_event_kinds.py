"""The kinds of events keep their values, also for the failure of a task that has no member."""

import json
import pickle

import pytest

from backends.model.event_kind import EventKind


@pytest.mark.parametrize("task", ["start", "migrate_to", "promote", "reload-agent", "new", ""])
@pytest.mark.parametrize(("timed_out", "result"), [(False, "failed"), (True, "timed-out")])
def test_failure_of_any_task_keeps_its_value(task, timed_out, result):
    kind = EventKind.of_failure(task, timed_out=timed_out)
    assert json.dumps(kind) == f'"{task}-{result}"' == f'"{kind}"'
    assert kind.is_failure
    assert kind is EventKind(kind.value) is pickle.loads(pickle.dumps(kind))


def test_unknown_kind_is_rejected():
    with pytest.raises(ValueError, match="node-lots"):
        EventKind("node-lots")
