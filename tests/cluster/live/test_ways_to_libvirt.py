"""libvirt is queried wherever the login may do so; otherwise the message names the fix."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

import pytest

from backends.clusters.hypervisor.daemon import LibvirtDown
from backends.clusters.hypervisor.tunnel import libvirt_socket
from backends.clusters.live.backend import LiveBackend
from backends.clusters.ssh import HostPool, Login
from backends.command_log import CommandLog
from backends.model.cluster import Cluster, HypervisorState, LibvirtStatus
from backends.model.errors import NotPermitted
from lab import Lab
from support.waiting import until

Connect = Callable[..., LiveBackend]
RELAYS = ("virt-ssh-helper", "nc", "ncat", "socat")


@contextmanager
def without_forwarding(lab: Lab, node: str) -> Iterator[None]:
    """As hardening guides ask for it."""
    # It closes its socket for a moment.
    reload_ = (
        'kill -s HUP "$(cat /run/sshd.pid)"; sleep 1; '
        "until ss -Hltn sport = :22 | grep -q .; do sleep 0.2; done"
    )
    config = "/etc/ssh/sshd_config"
    lab.run(node, "sh", "-c", f"echo DisableForwarding yes >>{config}; {reload_}")
    try:
        yield
    finally:
        lab.run(node, "sh", "-c", f"sed -i '$d' {config}; {reload_}")


@contextmanager
def without(lab: Lab, node: str, commands: Sequence[str]) -> Iterator[None]:
    found = [lab.run(node, "sh", "-c", f"command -v {c} || true").strip() for c in commands]
    for path in filter(None, found):
        lab.run(node, "mv", path, f"{path}.away")
    try:
        yield
    finally:
        for path in filter(None, found):
            lab.run(node, "mv", f"{path}.away", path)


def libvirt(cluster: Cluster, node: str) -> LibvirtStatus:
    found = cluster.node(node)
    return found.hypervisor if found is not None else LibvirtStatus()


async def test_sshd_that_forbids_forwarding_is_no_obstacle(
    settled_lab: Lab, connect: Connect
) -> None:
    with without_forwarding(settled_lab, "bravo"):
        async with connect("bravo") as backend:
            await until(
                lambda: libvirt(backend.cluster, "bravo").state is HypervisorState.UP, "it up"
            )
            await until(lambda: (vm := backend.cluster.vm("db1")) and vm.vcpus, "its numbers")
        with without(settled_lab, "bravo", RELAYS):
            async with connect("bravo") as backend:
                await until(lambda: libvirt(backend.cluster, "bravo").reason, "the reason")
                known = libvirt(backend.cluster, "bravo")
                assert known.state is HypervisorState.UNKNOWN
                assert known.reason and "AllowStreamLocalForwarding" in known.reason


@pytest.mark.parametrize(("user", "sudo"), [("ops", True), ("ops", False)])
async def test_a_login_without_the_right_needs_sudo(
    settled_lab: Lab, user: str, sudo: bool
) -> None:
    pool = HostPool(
        ("alpha",), Login(ssh_config=settled_lab.ssh_config, user=user, sudo=sudo), CommandLog()
    )
    try:
        host = await pool.first_reachable()
        if sudo:
            async with libvirt_socket(host) as path:
                assert path.exists()
            settled_lab.stop_libvirtd("alpha")
            if settled_lab.is_enterprise:  # With any socket, it is the watcher that finds out.
                settled_lab.stop_daemon("alpha", "virtproxyd")
            try:
                with pytest.raises(LibvirtDown):
                    async with libvirt_socket(host):
                        pass
            finally:
                settled_lab.start_libvirtd("alpha")
        else:
            with pytest.raises(NotPermitted, match="use --sudo"):
                async with libvirt_socket(host):
                    pass
    finally:
        await pool.close()


async def test_a_node_that_does_not_answer_says_nothing_of_its_libvirt(
    settled_lab: Lab, connect: Connect
) -> None:
    """Nobody may conclude that its libvirt is down, and less that no guest runs there."""
    async with connect("alpha") as backend:
        await until(lambda: libvirt(backend.cluster, "bravo").state is HypervisorState.UP, "it up")
        settled_lab.cut_ssh("bravo")
        try:
            await until(
                lambda: libvirt(backend.cluster, "bravo").state is not HypervisorState.UP, "it lost"
            )
            assert libvirt(backend.cluster, "bravo").state is HypervisorState.UNKNOWN
        finally:
            settled_lab.restore_ssh("bravo")
        await until(
            lambda: libvirt(backend.cluster, "bravo").state is HypervisorState.UP, "it up again"
        )
