"""Commands while a node has no libvirt: none gets it fenced, and the harmless ones work."""

import pytest

from backends.analysis.moves.verdict import refusal
from backends.clusters.simulated import snapshot
from backends.clusters.simulated.probes import config_file
from backends.model.cluster import (
    VM,
    Cluster,
    HypervisorState,
    LibvirtStatus,
    Node,
    NodeState,
    Obstacle,
    StaleSource,
    VMState,
)
from backends.model.commands import constraint_commands, node_commands
from support.cli.scene import calm
from support.cli.still_backend import StillBackend


def test_start_on_an_empty_node_without_libvirt_is_refused(vmferry):
    backend = calm()
    for command in (
        node_commands.standby("charlie", on=True),
        node_commands.standby("charlie", on=False),
        constraint_commands.move("staging", "charlie"),
    ):
        backend.world.execute(command.argv)
        backend.world.live_through(iter([900]))
    backend.world.stop_libvirt("charlie")
    ended = vmferry("start", "staging", "--yes", on=backend)
    assert ended.code == 4 and "charlie would be fenced" in ended.out + ended.err


@pytest.mark.parametrize(("emulator", "code"), [("libexec/qemu-kvm", 0), ("bin/kvm", 4)])
def test_refresh_is_refused_only_if_the_agent_cannot_find_the_process(vmferry, emulator, code):
    backend = calm()
    xml = f"<domain><devices><emulator>/usr/{emulator}</emulator></devices></domain>"
    backend.world.state.hosts["alpha"].files[config_file(backend.world.guest("web1"))] = xml
    backend.world.stop_libvirt("alpha")
    assert vmferry("refresh", "web1", "--dry-run", on=backend).code == code


@pytest.mark.parametrize(
    ("is_down", "code", "said"),
    [
        (True, 4, "libvirt is down on alpha"),
        (False, 0, "stopping a VM there will get the node fenced"),
    ],
)
def test_stop_asks_the_node_if_libvirts_state_is_unknown(vmferry, monkeypatch, is_down, code, said):
    unknown = LibvirtStatus(HypervisorState.UNKNOWN, "no tunnel", 1.0)
    monkeypatch.setattr(snapshot, "_hypervisor", lambda *_: unknown)
    backend = calm()
    if is_down:
        backend.world.stop_libvirt("alpha")
    ended = vmferry("stop", "web1", "--dry-run", on=backend)
    assert ended.code == code and said in " ".join((ended.out + ended.err).split())


@pytest.mark.parametrize("is_banned", [True, False])
def test_member_needs_libvirt_unless_all_vms_are_banned_from_it(vmferry, is_banned):
    up, down = LibvirtStatus(HypervisorState.UP), LibvirtStatus(HypervisorState.DOWN, "off", 1.0)
    obstacle = Obstacle("store", "no-vms bans it", is_of_location=is_banned)
    cluster = Cluster(
        quorum=True,
        nodes=(
            Node("alpha", "1", NodeState.ONLINE, hypervisor=up, cpu_percent=1.0),
            Node("store", "2", NodeState.ONLINE, hypervisor=down),
        ),
        vms=(VM("web1", VMState.RUNNING, node="alpha", nodes=("alpha",), obstacles=(obstacle,)),),
        stale=(StaleSource("libvirt", "store", 1.0, "off"),),
    )
    assert vmferry("check", "--quick", on=StillBackend(cluster)).code == (0 if is_banned else 1)
    assert ("has not responded" in vmferry("status", on=StillBackend(cluster)).out) != is_banned
    assert ("no-vms" in refusal(cluster, ("web1",), "store").reasons[0]) == is_banned
