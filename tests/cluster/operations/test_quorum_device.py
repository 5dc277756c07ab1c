"""With a real quorum device, the answer does not depend on the node that is asked."""

import os

import pytest

from backends.audit.run import audit
from backends.doctor.examine import examine
from backends.model.findings import State
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from lab import Lab
from lab.quorum_device import attached, cut
from support.engine.fixtures import new_backend


@pytest.mark.lab
@pytest.mark.variant
async def test_the_only_node_with_the_vote_of_the_device_stays_up() -> None:
    with Lab.up(2, base=f"votes-{os.getpid()}", owner=os.getpid()) as lab:
        lab.enter_network()
        with attached(lab):
            cut(lab, "alpha")
            for host in lab.nodes:
                async with new_backend(lab, host) as backend:
                    losses = (await audit(backend)).reports
                    plan = await plan_rolling_reboot(backend, ["bravo"])
                    findings = (await examine(backend)).findings
                assert [str(each.loss) for each in losses if not each.loss.quorum] == ["bravo"]
                assert "the quorum device gives alpha no vote" in plan.left_out["bravo"]
                states = {f.node: f.state for f in findings if f.check == "quorum device"}
                assert states == {"alpha": State.WRONG, "bravo": State.OK}
