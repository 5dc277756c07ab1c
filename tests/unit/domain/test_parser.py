"""One guest gives the same model, whether libvirt or a person wrote its XML."""

import pytest

from backends.domain.model import HugePages, StateFile, StateKind
from backends.domain.parser import parse_domain, parse_domains

UUID = "aaaaaaaa-2222-3333-4444-555555555555"


def guest(more="", devices=""):
    return parse_domain(f"<domain><name>web</name>{more}<devices>{devices}</devices></domain>")


@pytest.mark.parametrize("xml", [None, "", "error: no domain", "<network/>", "<domain><name>"])
def test_other_text_is_no_domain(xml):
    assert parse_domain(xml) is None


def test_neither_a_broken_document_nor_metadata_hides_a_domain():
    metadata = "<metadata><app xmlns='urn:x'><domain>example.org</domain></app></metadata>"
    output = f"<domain><a></domain>\n<domain><name>db</name>{metadata}</domain>\n{guest().xml}"
    assert list(parse_domains(output)) == ["db", "web"]


def test_units_uuids_and_comments_of_a_handwritten_file_are_understood():
    uuid = UUID.upper().replace("-", "")
    found = guest(f"<uuid>{uuid}</uuid><!-- big --><memory unit='G'>2</memory>", "<!-- none -->")
    assert (found.uuid, found.memory_bytes) == (UUID, 2 << 30)
    assert not found.unchecked and not found.devices


@pytest.mark.parametrize(("kind", "mapped"), [("bridge", "bridge='br0'"), ("direct", "dev='eno1'")])
def test_a_network_counts_and_not_the_link_to_which_the_host_maps_it(kind, mapped):
    live = guest(devices=f"<interface type='{kind}'><source network='lan' {mapped}/></interface>")
    sent = guest(devices="<interface type='network'><source network='lan'/></interface>")
    assert (live.networks, live.links, live.devices) == (("lan",), (), sent.devices)


def test_disks_include_backing_files_and_volumes_but_no_empty_drives():
    found = guest(
        devices="<disk type='volume'><source pool='p' volume='v'/><target dev='vda'/>"
        "<backingStore type='file'><source file='/base'/><backingStore/></backingStore></disk>"
        "<disk type='file' device='cdrom'><source index='3'/><target dev='sda'/></disk>"
    )
    assert [(d.source, d.writable) for d in found.disks] == [("p/v", True), ("/base", False)]
    assert [each.target for each in found.drives] == ["vda", "sda"]


def test_state_has_the_default_paths_of_libvirt():
    found = guest(
        f"<uuid>{UUID}</uuid><os firmware='efi'/>", "<tpm><backend type='emulator'/></tpm>"
    )
    assert found.state == (
        StateFile(StateKind.NVRAM, "/var/lib/libvirt/qemu/nvram/web_VARS.fd"),
        StateFile(StateKind.TPM, f"/var/lib/libvirt/swtpm/{UUID}", persistent=False),
    )
    assert not guest("<os firmware='efi'><loader stateless='yes'/></os>").state


@pytest.mark.parametrize(
    ("rules", "cells"),
    [
        ("<memory nodeset='0-2,^1'/>", [{0, 2}, {0, 2}]),
        ("<memory mode='preferred' nodeset='1'/>", [(), ()]),
        ("<memnode cellid='0' nodeset='1'/>", [{1}, ()]),
        ("<memnode cellid='0' nodeset='1'/><memnode cellid='1' nodeset='3'/>", [{1}, {3}]),
    ],
)
def test_huge_pages_of_each_cell_follow_its_strict_binding(rules, cells):
    found = guest(
        "<memoryBacking><hugepages><page size='2' unit='M'/></hugepages></memoryBacking>"
        f"<cpu><numa><cell memory='4096'/><cell memory='4096'/></numa></cpu>"
        f"<numatune>{rules}</numatune>"
    )
    assert found.huge_pages == tuple(HugePages(4 << 20, 2048, frozenset(each)) for each in cells)
