"""Disks as real servers have them: multipath, Fibre Channel, NVMe over fabrics and local ones."""

import json

import pytest

from backends.doctor.checks.storage.paths import Sharing, parse, sharing
from support.storage.cases import block, places

LUN, OTHER = "0x600a0980000000a1000000b2000000c3", "0x600a0980000000a1000000b2000000c4"


def disk(wwn=LUN, state="running", tran="fc", name="/dev/sdb"):
    return {"name": name, "type": "disk", "wwn": wwn, "tran": tran, "state": state}


def mapped(name, kind, *below):
    """A device of the device-mapper, for which lsblk has no world wide name."""
    return {"name": f"/dev/mapper/{name}", "type": kind, "state": "running", "children": below}


def multipath(*paths, name="mpatha"):
    return mapped(name, "mpath", *paths)


def read(device, node="alpha"):
    text = places(node, block("/dev/x", json.dumps({"blockdevices": [device]})))
    return parse(text)["/dev/x"]


def volume(below, name="vg-web"):
    return mapped(name, "lvm", below)


PAIRS = {
    "other friendly names": (multipath(disk()), multipath(disk(), name="mpathb"), Sharing.SHARED),
    "one name for two LUNs": (multipath(disk()), multipath(disk(OTHER)), Sharing.DIFFERENT),
    "multipath on one node": (multipath(disk(), disk()), disk(tran="iscsi"), Sharing.SHARED),
    "NVMe over fabrics": (*[disk("eui.00a1b2c3d4e5f607", None, "nvme")] * 2, Sharing.SHARED),
    "RAID controllers": (disk(tran=None), disk(OTHER, tran=None), Sharing.DIFFERENT),
    "a name of zeros": (*[disk("0x0000000000000000", tran="sas")] * 2, Sharing.UNKNOWN),
    "a placeholder": (*[disk("0x5000000000000001", tran=None)] * 2, Sharing.UNKNOWN),
    "SATA disks of one batch": (*[disk("0x500a0751a1b2c3d4", tran="sata")] * 2, Sharing.UNKNOWN),
    "a group on a LUN": (volume(multipath(disk())), volume(disk()), Sharing.SHARED),
    "a cloned group": (volume(disk(tran="sas")), volume(disk(OTHER, tran="sas")), Sharing.UNKNOWN),
    "an exported group": (volume(disk()), volume(disk(OTHER, tran="iscsi")), Sharing.SHARED),
    "one dm number for two volumes": (volume(disk()), volume(disk(), "vg-db"), Sharing.DIFFERENT),
}


@pytest.mark.parametrize("pair", PAIRS)
def test_a_disk_is_shared_only_with_evidence(pair):
    here, there, expected = PAIRS[pair]
    where = {"alpha": read(here), "bravo": read(there, "bravo")}
    assert sharing(where, frozenset({"vg"}))[0] is expected


@pytest.mark.parametrize(
    ("device", "fault"),
    [
        (multipath(disk(), disk(state="transport-offline")), None),
        (multipath(disk(), disk(None, "offline")), None),
        (multipath(disk(state="blocked")), "/dev/sdb is blocked"),
        (volume(multipath()), "/dev/mapper/mpatha is without a path"),
        (disk("eui.01", "connecting", "nvme", "/dev/nvme1n1"), "/dev/nvme1n1 is connecting"),
    ],
    ids=["one path down", "down and nameless", "all down", "all removed", "a lost fabric"],
)
def test_a_lun_can_be_read_while_one_path_works(device, fault):
    assert read(device).fault == fault


@pytest.mark.parametrize("name", ["mpatha2", "mpathap2", "mpatha-part2"])
def test_a_partition_on_multipath_is_named_by_its_lun(name):
    partition = read(mapped(name, "part", multipath(disk(), disk())))
    assert partition.stable_device == f"/dev/disk/by-id/wwn-{LUN}-part2"
