"""A node that cannot run a VM is no standard of comparison for the nodes that can."""

from __future__ import annotations

import json

import pytest

from backends.doctor.checks.guest import stored
from backends.doctor.checks.network import certificates, listener, transport
from backends.doctor.checks.network.certificate_files import PROBE as CERTIFICATES
from backends.doctor.checks.resource import config, timeouts
from backends.doctor.checks.storage import (
    drbd,
    iscsi,
    leases,
    locking,
    lvm,
    sanlock,
    secrets,
    virtlockd,
)
from backends.doctor.checks.storage import suite as disks
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.examine import judge, probes_by_node
from backends.doctor.probes import VERSION
from backends.model.cluster import Node, NodeState
from backends.model.findings import TROUBLE, Code, ProbeResult, State
from backends.model.replace import replace
from support.doctor.cases import GiB, lines, make, resource, vm
from support.storage.cases import QEMU, answer, block, disk, domain, place, places
from support.storage.recordings import recorded
from support.storage.replicas import BELOW, DISK

ODD = "odd"
NODES = (ODD, "alpha", "bravo")
FILE, VOLUME, LOCKS = "/srv/web.img", "/dev/vg-vm/web", "/srv/locks"
LOCAL = ("/dev/vda1", "ext4", "/")
SECRET = "5ec2e700-0000-4000-8000-000000000001"
LOCKD = (
    '/etc/libvirt/qemu.conf:lock_manager = "lockd"\n'
    '/etc/libvirt/qemu-lockd.conf:file_lockspace_dir = "{}"\n'
)


def site(usual, odd, devices="", *, is_barred=True, neighbor=None, own=None, **more):
    """`web` runs on alpha, and `odd` answers differently. `usual`: the answers, for a node.
    `neighbor`: the devices of a VM that runs on `odd`."""
    outputs = {node: {VERSION.name: QEMU, "domains": "", **usual(node)} for node in NODES}
    outputs["alpha"]["domains"] = domain(devices)
    outputs[ODD] |= odd
    vms = [(vm("web", memory_bytes=8 * GiB), own or resource("web"))]
    if neighbor is not None:
        vms.insert(0, (vm("other", ODD), resource("other")))
        outputs[ODD]["domains"] = domain(neighbor, name="other")
    context = make(outputs, nodes=NODES, vms=vms, **more)
    return bar(context, web=[ODD]) if is_barred else context


def bar(context, **barred):
    by_vm = {name: frozenset(nodes) for name, nodes in barred.items()}
    return replace(context, configuration=replace(context.configuration, barred=by_vm))


def troubles(context, check, name):
    found = judge(context, [check]).affecting("web")
    return [each for each in found if each.state in TROUBLE and each.check == name]


def on_file(node):
    return {PLACES: places(node, place(FILE))}


def on_volume(node):
    without_wwn = answer("lsblk-iscsi.json").replace('"0x600140573a2f0c1d"', "null")
    return {
        PLACES: places(node, block(VOLUME, without_wwn)),
        **groups(answer("vgs-shared.json")),
        lvm.VOLUMES.name: answer("lvs-shared.json"),
        lvm.LOCKS.name: recorded("lvmlockd", lvm.LOCKS),
    }


def groups(text):
    return {lvm.GROUPS.name: text, lvm.SHARED.name: text}


def on_lun(node):
    """bravo is logged in, but has not scanned for the LUN."""
    lun = block(VOLUME, answer("lsblk-iscsi.json"))
    return {
        PLACES: places(node, place(VOLUME, kind="", mount=None) if node == "bravo" else lun),
        iscsi.SESSIONS.name: answer("iscsiadm-sessions-old"),
        iscsi.RECORDS.name: answer("iscsiadm-records"),
    }


def on_drbd(node):
    """The connections to `odd` are asynchronous, and allow one primary."""
    show = json.loads(answer("drbdsetup-9-show.json"))
    third = json.loads(json.dumps(show[0]["connections"][0]))
    third["net"].update({"_name": ODD, "protocol": "A", "allow-two-primaries": False})
    show[0]["connections"].append(third)
    return {
        PLACES: places(node, BELOW),
        drbd.STATUS.name: answer("drbdsetup-9-status.json"),
        drbd.SHOW.name: json.dumps(show),
        drbd.PROC.name: answer("proc-drbd-9"),
    }


def with_lockd(node, directory=LOCKS, mount=("nas:/vm", "nfs4", "/srv")):
    return {
        locking.SETTINGS.name: LOCKD.format(directory),
        virtlockd.SOCKETS.name: "u_str LISTEN 0 4096 /run/libvirt/virtlockd-sock 24561 * 0\n",
        leases.LOCKED_FILES.name: "",
        locking.PLACES: places(node, place(directory, kind="directory", mount=mount)),
    }


def with_sanlock(node):
    """`odd` has a lease area of its own."""
    alive = (1,) if node == ODD else (2, 3)
    return {
        locking.SETTINGS.name: '/etc/libvirt/qemu.conf:lock_manager = "sanlock"\n',
        sanlock.STATUS.name: f"s LS:{NODES.index(node) + 1}:/srv/LS:0\n",
        sanlock.HOSTS.name: "lockspace LS\n" + "".join(f"{n} timestamp 9\n" for n in alive),
    }


def with_secret(digest):
    return {secrets.SECRETS: f" {SECRET}   volume /srv/a.img\ndigest {SECRET} {digest}\n"}


CACHED = disk(FILE, cache="writeback")
ON_VOLUME = disk(VOLUME, kind="block")
ENCRYPTED = disk(FILE, more=f"<encryption><secret uuid='{SECRET}'/></encryption>")
TIMEOUT = resource("web", operations={"migrate_to": {"timeout": "120s"}})
ODDITIES = {
    "no libvirt": (disks, "cache", on_file, {VERSION.name: ProbeResult(127)}, CACHED),
    "an old QEMU": (disks, "cache", on_file, {VERSION.name: QEMU.replace("7.2", "3.1")}, CACHED),
    "a slow link": (
        timeouts,
        "timeout of migrate_to",
        lambda _: {"link speeds": "alpha 10000\nbravo 10000\nodd 1000\n"},
        {},
        "",
    ),
    "a volume group of the same name": (
        disks,
        "disks",
        on_volume,
        groups(answer("vgs-shared.json").replace("mhtmk3", "abcdef")),
        ON_VOLUME,
    ),
    "an iSCSI target of its own": (
        disks,
        "iscsi",
        on_lun,
        {iscsi.SESSIONS.name: answer("iscsiadm-sessions")},
        ON_VOLUME,
    ),
    "an asynchronous replica": (disks, "drbd", on_drbd, {}, DISK),
    "another lock directory": (locking, "virtlockd", with_lockd, with_lockd(ODD, "/own"), ""),
    "a local lock directory": (locking, "directory", with_lockd, with_lockd(ODD, mount=LOCAL), ""),
    "another lease area": (locking, "sanlock", with_sanlock, {}, ""),
}


@pytest.mark.parametrize("has_neighbor", [False, True], ids=["no VM", "another VM"])
@pytest.mark.parametrize("oddity", ODDITIES)
def test_an_odd_node_counts_only_if_the_vm_may_run_there(oddity, has_neighbor):
    module, name, usual, odd, devices = ODDITIES[oddity]
    given = {"neighbor": "" if has_neighbor else None, "own": TIMEOUT}
    assert troubles(site(usual, odd, devices, is_barred=False, **given), module.CHECK, name)
    assert troubles(site(usual, odd, devices, **given), module.CHECK, name) == []


def test_a_secret_may_have_another_value_at_another_site():
    context = site(
        lambda _: with_secret("1a2b"), with_secret("3c4d"), ENCRYPTED, neighbor=ENCRYPTED
    )
    assert troubles(context, disks.CHECK, "secrets")
    assert not troubles(bar(context, web=[ODD], other=["alpha", "bravo"]), disks.CHECK, "secrets")


def test_a_vm_without_any_target_needs_no_time_to_migrate():
    context = bar(site(lambda _: {}, {}), web=[ODD, "bravo"])
    assert troubles(context, timeouts.CHECK, "timeout of migrate_to") == []


def test_the_disk_of_a_vm_without_any_target_is_compared_with_nothing():
    context = bar(site(on_file, {}, disk(FILE)), web=[ODD, "bravo"])
    assert troubles(context, disks.CHECK, "disks") == []


def test_a_node_without_vms_needs_no_capacity():
    context = site(lambda _: {}, {}, options={"placement-strategy": "balanced"})
    nodes = {each.node for each in troubles(context, config.CHECK, "utilization")}
    assert nodes == {None, "alpha", "bravo"}


def test_no_migration_is_tried_towards_a_node_without_vms():
    context = site(lambda _: {}, {})
    for further in (False, True):
        asked = probes_by_node(context, [transport.CHECK], further=further)["alpha"]
        assert any("bravo" in each.name for each in asked)
        assert not any(ODD in each.name for each in asked)


def test_hosts_without_any_certificate_are_told_once():
    missing = {
        CERTIFICATES.name: "".join(f"#{role} /{role}\n" for role in ("ca", "server", "client"))
    }
    context = site(lambda node: {} if node == ODD else missing, {}, own=resource("web", {}))
    (finding,) = troubles(context, certificates.CHECK, "certificates")
    assert finding.code is Code.NO_TLS


def test_advice_for_all_hosts_names_their_daemon():
    modular = {
        listener.PROCESSES.name: "7 virtqemud /usr/sbin/virtqemud\n",
        locking.SETTINGS.name: "",
    }
    context = site(lambda node: {} if node == ODD else modular, {}, ON_VOLUME)
    (finding,) = troubles(context, locking.CHECK, "manager")
    assert lines(finding)[-1].startswith("systemctl restart virtqemud")


def test_a_node_without_vms_has_no_say_in_the_lock_manager():
    none = {locking.SETTINGS.name: ""}
    context = site(lambda node: with_lockd(node) if node == "alpha" else none, {})
    assert [each.node for each in troubles(context, locking.CHECK, "manager")] == ["bravo"]


@pytest.mark.parametrize("is_in_standby", [False, True], ids=["banned", "witness"])
def test_the_file_of_a_stopped_vm_is_read_on_one_of_its_hosts(is_in_standby):
    """That a node in standby only votes is not known before the first round."""
    first = Node(ODD, ODD, NodeState.ONLINE, standby=is_in_standby)
    context = make(nodes=(first, "alpha", "bravo"), vms=[(vm("web", None), resource("web"))])
    context = context if is_in_standby else bar(context, web=[ODD])
    (reading,) = stored.file_probes(["/vm/web.xml"])
    assert [node for node in NODES if reading in stored.probes(context, node)] == ["alpha"]


def test_stale_uefi_variables_on_a_banned_node_are_not_those_of_a_stopped_vm():
    nvram = "/srv/web_VARS.fd"
    file = f"<domain type='kvm'><name>web</name><os><nvram>{nvram}</nvram></os></domain>"
    (reading,) = stored.file_probes(["/vm/web.xml"])
    outputs = {node: {PLACES: places(node, place(nvram))} for node in NODES}
    outputs[ODD] = {PLACES: places(ODD, place(nvram, mount=LOCAL))}
    outputs["*"] = {reading.name: f"\n#file /vm/web.xml\n{file}\n"}
    vms = [(vm("web", None), resource("web")), (vm("other", ODD), resource("other"))]
    found = judge(bar(make(outputs, nodes=NODES, vms=vms), web=[ODD]), [disks.CHECK])
    assert not [each for each in found.affecting("web") if each.file == nvram]


def test_a_lost_replica_counts_also_on_a_banned_node():
    def without_third_disk(node):
        status = json.loads(answer("drbdsetup-9-status.json"))
        third = json.loads(json.dumps(status[0]["connections"][0]))
        third["name"] = ODD
        third["peer_devices"][0].update({"peer-disk-state": "Diskless", "peer-client": False})
        status[0]["connections"].append(third)
        return {} if node == ODD else on_drbd(node) | {drbd.STATUS.name: json.dumps(status)}

    found = troubles(site(without_third_disk, {}, DISK), disks.CHECK, "drbd")
    assert {(each.code, each.state) for each in found} == {(Code.REPLICA_LOST, State.WARNING)}
