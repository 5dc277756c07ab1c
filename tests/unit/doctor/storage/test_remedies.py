"""Advice about a disk does no harm if it is followed to the letter."""

import json

import pytest

from backends.doctor.checks.storage import disk_fixes, sharing, suite
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.resources import Resource
from backends.domain.model import Disk
from support.doctor.cases import resource, vm
from support.storage.cases import bad, block, context, disk, place, places

VOLUME = "/dev/vg/web"
ON_ONE_NODE = Resource("vg", "ocf:heartbeat:LVM-activate", {"vgname": "vg"})


def advise(path, on_alpha, xml, others=()):
    """Return the advice for a disk that bravo lacks."""
    outputs = {
        "alpha": {PLACES: places("alpha", on_alpha)},
        "bravo": {PLACES: places("bravo", place(path, kind="", mount=None))},
    }
    case = context(outputs, xml, others=others)
    (finding,) = bad(sharing.judge(case, suite.survey(case)))
    return "\n".join(line for fix in finding.fixes for line in fix.lines)


@pytest.mark.parametrize(
    ("layers", "others", "is_safe"),
    [(["web"], [], True), (["web", "pool-tpool"], [], False), (["web"], [ON_ONE_NODE], False)],
    ids=["linear", "thin", "on one node by Pacemaker"],
)
def test_a_volume_is_activated_on_a_second_node_only_if_that_is_safe(layers, others, is_safe):
    devices = [{"name": f"/dev/mapper/vg-{name}", "type": "lvm"} for name in layers]
    volume = block(VOLUME, json.dumps({"blockdevices": devices}))
    assert ("lvchange" in advise(VOLUME, volume, disk(VOLUME, kind="block"), others)) is is_safe


@pytest.mark.parametrize("device", ["cdrom", "disk"])
def test_only_a_medium_is_ejected(device):
    path = "/srv/data"
    advice = advise(path, place(path), disk(path, device=device, more="<readonly/>"))
    assert ("--eject" in advice) is (device == "cdrom")


def test_a_copied_disk_has_to_get_into_the_config_file_of_every_node():
    path = "/var/web.img"
    advice = advise(path, place(path, mount=("/dev/sda1", "ext4", "/")), disk(path))
    assert "blockcopy" in advice and "on every node" in advice


@pytest.mark.parametrize(
    ("local", "changes_type"),
    [
        (Disk("vda", "file", "/var/web.img"), False),
        (Disk("vda", "block", VOLUME), True),
        (Disk("vda", "file", "/var/web.img", pool="default", volume="web.img"), True),
    ],
    ids=["file", "block device", "volume that is a file"],
)
def test_a_copied_disk_gets_the_type_of_its_new_source(local, changes_type):
    _, edit, _ = disk_fixes.advise_shared_storage(vm(), resource(), local)
    assert ("type='file'" in edit.lines[0]) is changes_type
