"""All resources as a tree, on every backend, and what can be done to those that run no VM."""

from __future__ import annotations

from pathlib import Path

import pytest

from backends.analysis.resource_tree import ResourceState, TreeItem, resource_tree
from backends.journal.store import Journal
from backends.model.change import Change, ChangeKind
from backends.operations.workflows.change.commands import plan_change
from backends.operations.workflows.change.prediction import predict_change
from backends.pacemaker.cib.resource_settings import parse_resource_settings
from support.operations.acts import make_change
from support.stages.stage import Stage
from support.workflow_helpers import carry_out


@pytest.mark.short
async def test_groups_clones_and_fencing_are_a_tree_and_can_be_left_alone(
    stage: Stage, tmp_path: Path
) -> None:
    settings = parse_resource_settings(await stage.backend.configuration())
    tree = resource_tree(stage.cluster, settings)
    items = {item.id: item for top in tree for _, item in top.walk()}
    assert set(items) >= {vm.id for vm in stage.cluster.vms}

    (clone,) = of_kind(tree, "clone")
    assert clone.state is ResourceState.RUNNING
    assert len(clone.places) >= 2
    group = next(group for group in of_kind(tree, "group") if len(group.members) == 2)
    assert group.state is ResourceState.RUNNING
    service, vm = group.members
    assert (service.is_vm, vm.is_vm) == (False, True), "in the order of the configuration"
    assert service.places == vm.places == group.places
    (device,) = of_kind(tree, "fence device")
    assert device.state is ResourceState.RUNNING
    needy = [item for item in items.values() if any(n.other == clone.id for n in item.needs)]
    assert [item.is_vm for item in needy] == [True]
    assert "migration-limit" in {option.name for option in settings.options}

    journal = Journal(tmp_path)
    for kind, alone in ((ChangeKind.MAINTENANCE, True), (ChangeKind.END_MAINTENANCE, False)):
        for name in (group.id, clone.members[0].id):
            change = plan_change(stage.cluster, kind, name)
            assert isinstance(change, Change), change
            predicted = await predict_change(stage.backend, change)
            assert predicted.stopped == ()
            await carry_out(make_change, stage.backend, predicted.change, journal)
        assert stage.vm(vm.id).maintenance is alone
        resource = stage.cluster.resource(clone.id)
        assert resource is not None and resource.maintenance is alone


def of_kind(tree: tuple[TreeItem, ...], kind: str) -> list[TreeItem]:
    return [item for top in tree for _, item in top.walk() if item.kind == kind]
