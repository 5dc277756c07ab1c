"""Starts, stops and maintenance on every backend: only what was named is stopped."""

from __future__ import annotations

from pathlib import Path

import pytest

from backends.journal.store import Journal
from backends.model.change import Change, ChangeKind
from backends.model.cluster import VMState
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.prediction import predict_change
from support.operations.acts import make_change
from support.stages.stage import Stage
from support.workflow_helpers import carry_out


@pytest.mark.short
async def test_only_the_vm_that_was_named_is_stopped(stage: Stage, tmp_path: Path) -> None:
    vm, journal = stage.migratable, Journal(tmp_path)
    running = [each.id for each in stage.cluster.vms if each.state is VMState.RUNNING]
    before = {each: await stage.boots(each) for each in running}
    for kind in (
        ChangeKind.MAINTENANCE,
        ChangeKind.END_MAINTENANCE,
        ChangeKind.RESTART,
        ChangeKind.POWER_OFF,
        ChangeKind.START,
    ):
        change = plan_change(stage.cluster, kind, vm)
        assert isinstance(change, Change), change
        predicted = await predict_change(stage.backend, change)
        assert predicted.objection is None
        assert set(predicted.stopped) <= {vm}
        await carry_out(make_change, stage.backend, predicted.change, journal)
    assert stage.vm(vm).state is VMState.RUNNING
    assert stage.vm(vm).own_target_role is None
    assert stage.cluster.failures == ()
    after = {each: await stage.boots(each) for each in running}
    assert {each for each in running if after[each] != before[each]} == {vm}
