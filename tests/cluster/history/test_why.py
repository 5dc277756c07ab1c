"""Explanations on a real cluster: the cause, and who caused it."""

from __future__ import annotations

import asyncio
import time

from backends.clusters.live.history import SshHistorySource
from backends.clusters.ssh import HostPool
from backends.command_log import CommandLog
from backends.history.remote import NodeHistory
from backends.history.why.explain import explain
from backends.model.explanation import Explanation
from backends.model.plan import ActionKind
from lab.lab import Lab
from lab.pace import held
from lab.system import wait
from support.live.login import login_to


def archive(lab: Lab) -> NodeHistory:
    fleet = HostPool([lab.nodes[0]], login_to(lab), CommandLog())
    return NodeHistory(SshHistorySource(lambda: fleet))


async def asked(lab: Lab, vm: str, since: float) -> Explanation:
    async with archive(lab) as recorded:
        return await explain(recorded, vm, await recorded.span(since))


def broken_off(lab: Lab, vm: str, source: str, target: str) -> None:
    """Somebody moves a VM, and its copy is ended in the middle."""
    with held(lab, vm):
        lab.run(source, "crm_resource", "--move", "-r", vm, "--node", target)
        wait(lambda: copying(lab, vm, source), 60, f"{vm} is copied")
        lab.run(source, "virsh", "domjobabort", vm)


def copying(lab: Lab, vm: str, source: str) -> bool:
    job = lab.run(source, "virsh", "domjobinfo", vm, check=False)
    return "Data processed" in job


async def test_a_copy_that_was_broken_off_is_explained_and_spares_a_blocked_guest(
    settled_lab: Lab,
) -> None:
    lab, vm, since = settled_lab, "web1", time.time()
    before = lab.guest(vm).boots
    await asyncio.to_thread(broken_off, lab, vm, "alpha", "bravo")
    await asyncio.to_thread(lab.wait_guest, vm, boots=before + 1)
    found = await asked(lab, vm, since - 1)
    assert [entry.kind for entry in found.chain] == ["prefer", "migrate_to-failed"]
    assert found.chain[0].who in ("root with crm_resource on alpha", "root on alpha")
    assert found.event is not None and (found.event.node, found.event.target) == ("alpha", "bravo")
    assert found.decision is not None and found.decision.kind is ActionKind.RECOVER
    assert found.doubts == ()
    assert not [each for each in found.savings if "on-fail" in each.what]

    await asyncio.to_thread(lab.reset)
    guest = lab.guest(vm)
    change = '<op id="web1-migrate_to" on-fail="block"/>'
    lab.run("alpha", "cibadmin", "--modify", "--xml-text", change)
    await asyncio.to_thread(broken_off, lab, vm, "alpha", "bravo")
    await asyncio.to_thread(wait, lab.cluster.is_idle, 60, "nothing more is done")
    after = await asyncio.to_thread(lab.wait_guest, vm, after_ticks=guest.ticks)
    assert after.boots == guest.boots
