"""The update command of a rolling reboot, on real nodes."""

from __future__ import annotations

import pytest

from lab.pace import hurried
from support.engine.node_witness import boot_ids, rebooted_since
from support.engine.operator import FAILED


def texts(ended):
    return [each.get("text") for each in ended.documents]


@pytest.mark.variant
def test_a_node_is_rebooted_only_after_an_update_that_survives_vmferry(vmferry, aftermath, lab):
    before = boot_ids(lab)
    failing = "echo no space on $(uname -n) >&2; exit 100"
    good = (
        "echo run >>/var/log/update-runs; until [ -e /run/go-on ]; do sleep 1; done; "
        "sleep 20; kill -HUP $(cat /run/sshd.pid); "
        "kill $(cat /run/pacemakerd.pid /run/libvirtd.pid); "
        "sleep 5; echo $(wc -l </var/log/update-runs) run as $(id -un)"
    )
    with hurried(lab):
        ended = vmferry.run("rolling-reboot", "charlie", "--update", failing, "--yes", code=FAILED)
        assert "no space on charlie" in texts(ended) and "exited with 100" in ended.said
        assert "charlie" not in lab.cluster.placement().values()
        go_on = ("rolling-reboot", "--continue", "--yes")
        vmferry.kill(*go_on, "--update", good, at="after update-runs")
        assert (
            "an update is still running"
            in vmferry.run("fence-test", "charlie", "--yes", code=4).said
        )
        assert not rebooted_since(lab, before)
        lab.run("charlie", "touch", "/run/go-on")
        assert "1 run as root" in texts(vmferry.run(*go_on))
    assert rebooted_since(lab, before) == {"charlie"}
    aftermath.check()
