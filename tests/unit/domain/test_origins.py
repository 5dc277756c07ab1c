"""libvirt's logs and a file's times tell an edit of the file from a change of the guest."""

import pytest

from backends.domain.boots import Process, parse_log, trace_back
from backends.domain.origins import Evidence, FileHistory, Origin, find_origins
from backends.domain.parser import parse_domain

ARGUMENTS = r"""
-smp 2,maxcpus=4 \
-blockdev '{"driver":"file","filename":"/vm/base.img","node-name":"libvirt-1-storage"}' \
-device '{"driver":"virtio-net-pci","id":"net0","mac":"52:54:00:00:00:01"}' \
-device usb-tablet,id=input0 \
"""
BOOT, ARRIVAL = Process(100, ARGUMENTS), Process(100, f"{ARGUMENTS}-incoming defer")
UNTOUCHED, EDITED, COPIED = FileHistory(50, 50), FileHistory(200, 200), FileHistory(50, 200)


def disk(image, backing=None):
    chain = f"<backingStore><source file='/vm/{backing}'/></backingStore>" if backing else ""
    return f"<disk><source file='/vm/{image}'/>{chain}<target dev='vda'/></disk>"


def nic(number):
    return f"<interface type='user'><mac address='52:54:00:00:00:0{number}'/></interface>"


def tablet(number):
    return f"<input type='tablet'><alias name='input{number}'/></input>"


def domain(devices="", vcpus=2):
    return parse_domain(
        f"<domain><vcpu current='{vcpus}'>4</vcpu><devices>{devices}</devices></domain>"
    )


def origin(guest, file, process=BOOT, history=EDITED):
    origins = find_origins(guest, file, Evidence(process, history))
    (found,) = (side for each, side in origins.items() if each.lost)
    return found


BASE, OVERLAY = domain(disk("base.img")), domain(disk("snap", "base.img"))


@pytest.mark.parametrize(
    ("guest", "file"),
    [
        (domain(nic(1)), domain(nic(2))),
        (domain(tablet(0)), domain()),
        (BASE, domain()),
        (OVERLAY, domain()),
        (domain(), domain(vcpus=1)),
    ],
)
def test_what_the_guest_has_booted_with_was_edited_out(guest, file):
    assert origin(guest, file) is Origin.FILE
    assert origin(guest, file, history=UNTOUCHED) is Origin.GUEST
    assert origin(guest, file, history=COPIED) is Origin.UNKNOWN
    assert origin(guest, file, process=ARRIVAL) is Origin.UNKNOWN
    assert origin(guest, file, process=ARRIVAL, history=UNTOUCHED) is Origin.UNKNOWN
    assert origin(guest, file, process=None) is Origin.UNKNOWN


@pytest.mark.parametrize("process", [BOOT, ARRIVAL])
@pytest.mark.parametrize(
    ("guest", "file"),
    [
        (domain(nic(2)), domain()),
        (domain(tablet(1)), domain()),
        (domain(disk("base")), domain()),
        (OVERLAY, BASE),
        (domain(disk("copy")), BASE),
        (domain(vcpus=3), domain()),
    ],
)
def test_what_came_later_is_a_live_change_even_if_the_file_was_edited(guest, file, process):
    assert origin(guest, file, process) is Origin.GUEST


def test_an_overlay_is_saved_without_logs():
    assert origin(OVERLAY, BASE, None, None) is Origin.GUEST


def test_a_revert_to_the_base_image_may_be_intended():
    on_overlay = Process(100, f"{ARGUMENTS}-drive file=/vm/snap,if=none")
    assert origin(OVERLAY, BASE, on_overlay) is Origin.UNKNOWN


def test_another_image_in_the_file_is_outdated_only_if_fix_has_put_it_there():
    file = domain(disk("snap"))
    assert origin(BASE, file) is Origin.UNKNOWN
    assert origin(BASE, file, history=FileHistory(200, 201, 201, BASE)) is Origin.GUEST
    assert origin(BASE, file, history=FileHistory(200, 201, 201, file)) is Origin.UNKNOWN
    assert origin(BASE, file, history=FileHistory(300, 300, 201, BASE)) is Origin.UNKNOWN


def test_a_hot_plugged_disk_may_have_been_edited_out_after_its_fix():
    history = FileHistory(300, 300, 201)
    assert origin(domain(disk("new")), domain(), history=history) is Origin.UNKNOWN


def log(start, arguments, end=None, reason="migrated"):
    text = f"2026-01-01 00:00:{start}.000+0000: starting up libvirt\n{arguments} \n"
    if end:
        text += f"2026-01-01 00:00:{end}.000+0000: shutting down, reason={reason}\n"
    return text


def test_a_guest_is_traced_to_its_last_boot_and_to_no_earlier_one():
    alpha = parse_log(log(10, "-smp 1", 21) + log(40, "-incoming"))
    bravo = parse_log(log(20, "-incoming", 29, "shutdown") + log(30, "-smp 2", 41))
    assert "-smp 2" in trace_back({"alpha": alpha, "bravo": bravo}, "alpha").arguments
    assert trace_back({"alpha": alpha}, "alpha").is_incoming
    assert trace_back({"bravo": bravo}, "bravo") is None
