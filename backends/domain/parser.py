"""Parses domain XML into a `Domain`. The XML may be live, inactive, migratable or hand-written.

Source: "Domain XML format" of libvirt.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache

from lxml import etree

from backends.domain.bindings import read_bindings
from backends.domain.blockers import find_blockers
from backends.domain.devices import list_devices, list_host_devices, read_drive, read_interface
from backends.domain.elements import list_unchecked
from backends.domain.features import read_features
from backends.domain.model import Domain, Machine, StateFile, StateKind
from backends.domain.spelling import spell_uuid
from backends.domain.values import number_set, select, size_bytes, text, texts
from backends.model.errors import BadAnswer
from backends.model.huge_pages import HugePages
from backends.pacemaker.xml import LIMIT_BYTES, number

_SWTPM = "/var/lib/libvirt/swtpm"
_NVRAM = "/var/lib/libvirt/qemu/nvram"
_BOOT_FILES = "(os/loader | os/kernel | os/initrd | os/dtb | os/shim | os/acpi/table)/text()"
_SECRETS = (
    "(devices | os)//secret/@uuid | (devices | os)//secret[not(@uuid)]/@usage"
    " | devices/tpm/backend/encryption/@secret"
)


def parse_domains(output: str) -> dict[str, Domain]:
    """Parse the output of several `virsh dumpxml`, by name. Broken documents are left out."""
    found, document = {}, ""
    for part in output.split("</domain>")[:-1]:
        document += f"{part}</domain>"
        if document.rfind("<metadata>") > document.rfind("</metadata>"):
            continue  # this <domain> belongs to an application's metadata
        if (domain := parse_domain(document.lstrip())) is not None:
            found[domain.name] = domain
        document = ""
    return found


def parse_document(xml: str) -> etree._Element:
    """Parse XML as libvirt does: as UTF-8 whatever it declares, and without repairs. Errors that
    are not fatal pass, such as an undeclared prefix. Raises `BadAnswer`."""
    if len(xml) > LIMIT_BYTES:
        raise BadAnswer("the definition is too large")
    parser = etree.XMLParser(
        encoding="utf-8", recover=True, resolve_entities=False, no_network=True, load_dtd=False
    )
    try:
        root = etree.fromstring(xml.removeprefix("\N{BOM}").encode(errors="replace"), parser)
    except (etree.XMLSyntaxError, ValueError) as error:
        raise BadAnswer("the definition is not XML") from error
    if root is None or parser.error_log.filter_from_fatals():
        raise BadAnswer("the definition is not well-formed XML")
    return root


# An operation examines the same guests several times. A large cluster would take too much memory.
@lru_cache(maxsize=128)
def parse_domain(xml: str | None) -> Domain | None:
    """Parse one document; return `None` if it is no domain."""
    try:
        root = parse_document(xml or "")
    except BadAnswer:
        return None
    if root.tag != "domain":
        return None
    name, uuid = root.findtext("name", ""), _read_uuid(root)
    memory_bytes, vcpus = _read_size(root, "memory"), number(root.findtext("vcpu")) or 1
    drives = tuple(map(read_drive, select(root, "devices/disk")))
    interfaces = tuple(map(read_interface, select(root, "devices/interface")))
    is_efi = select(root, "os[@firmware='efi' or loader/@type='pflash' or varstore]")
    return Domain(
        name=name,
        uuid=uuid,
        is_running=root.get("id", "-1") != "-1",
        xml=xml or "",
        memory_bytes=memory_bytes,
        vcpus=vcpus,
        current_vcpus=number(text(root, "vcpu/@current")) or vcpus,
        machine=_read_machine(root),
        firmware="efi" if is_efi else "bios",
        boot_files=texts(root, _BOOT_FILES),
        drives=drives,
        interfaces=interfaces,
        console_networks=texts(root, "devices/graphics/listen[@type='network']/@network"),
        host_devices=list_host_devices(root),
        huge_pages=tuple(_read_huge_pages(root, memory_bytes)),
        secrets=texts(root, _SECRETS),
        state=(*_read_uefi_variables(root, name), *_read_device_state(root, uuid)),
        devices=tuple(list_devices(root, drives, interfaces)),
        bindings=read_bindings(root),
        blockers=find_blockers(root, drives),
        features=read_features(root),
        unchecked=list_unchecked(root),
    )


def _read_uuid(root: etree._Element) -> str | None:
    given = text(root, "uuid/text()")
    return given and spell_uuid(given)


def _read_size(root: etree._Element, tag: str) -> int | None:
    element = root.find(tag)
    return None if element is None else size_bytes(element.text, element.get("unit"))


def _read_machine(root: etree._Element) -> Machine:
    cpus = select(root, "cpu[model]")
    return Machine(
        kind=root.get("type", "kvm"),
        emulator=text(root, "devices/emulator/text()") or "",
        arch=text(root, "os/type/@arch") or "x86_64",
        type=text(root, "os/type/@machine") or "",
        cpu=etree.tostring(cpus[0], encoding="unicode", with_tail=False) if cpus else None,
        passthrough=text(root, "cpu/@mode") in ("host-passthrough", "maximum"),
        disabled_features=tuple(
            each.get("name", "") for each in select(root, "cpu/feature[@policy='disable']")
        ),
    )


def _read_huge_pages(root: etree._Element, memory_bytes: int | None) -> Iterator[HugePages]:
    """Yield the pages of each NUMA cell of the guest. A `<page>` without `nodeset` is for the cells
    that no other names. Memory devices count like memory outside all cells."""
    if not select(root, "memoryBacking/hugepages"):
        return
    sizes = {
        number(cell.get("id", str(index))): size_bytes(cell.get("memory"), cell.get("unit")) or 0
        for index, cell in enumerate(select(root, "cpu/numa/cell"))
    }
    sizes[None if sizes else 0] = (memory_bytes or 0) - sum(sizes.values())
    pages = select(root, "memoryBacking/hugepages/page")
    # To libvirt, the host's ordinary page size means no huge pages (`qemuBuildMemoryGetPagesize`).
    ordinary_kib = 64 if select(root, "os/type[starts-with(@arch, 'ppc64')]") else 4
    for cell, size in sizes.items():
        own = [page for page in pages if cell in number_set(page.get("nodeset", ""))]
        own += (page for page in pages if page.get("nodeset") is None)
        if size > 0 and (own or not pages):
            page_bytes = size_bytes(own[0].get("size"), own[0].get("unit")) if own else None
            if (page_kib := (page_bytes or 0) // 1024) != ordinary_kib:
                yield HugePages(size, page_kib, _read_strict_cells(root, cell))


def _read_strict_cells(root: etree._Element, cell: int | None) -> frozenset[int]:
    """Return the host's NUMA nodes from which the memory of a guest's cell has to come."""
    own = (each for each in select(root, "numatune/memnode") if number(each.get("cellid")) == cell)
    rule = next(own, root.find("numatune/memory"))
    if rule is None or rule.get("mode", "strict") not in ("strict", "restrictive"):
        return frozenset()
    return number_set(rule.get("nodeset", ""))


def _read_uefi_variables(root: etree._Element, name: str) -> Iterator[StateFile]:
    default = f"{_NVRAM}/{name}_VARS.fd"
    for store in select(root, "os/nvram | os/varstore"):
        path = text(store, "text() | @path | source/@file | source/@dev")
        if path is None and store.tag == "nvram" and store.get("type") != "network":
            path = default
        yield StateFile(StateKind.NVRAM, path, template=store.get("template"))
        return
    implied = select(root, "os[@firmware='efi' or loader[@type='pflash' and @readonly='yes']]")
    if implied and not select(root, "os/loader[@stateless='yes' or @type='rom']"):
        yield StateFile(StateKind.NVRAM, default)


def _read_device_state(root: etree._Element, uuid: str | None) -> Iterator[StateFile]:
    for backend in select(root, "devices/tpm/backend[@type='emulator']"):
        path = text(backend, "source/@path") or (f"{_SWTPM}/{uuid}" if uuid else None)
        yield StateFile(StateKind.TPM, path, backend.get("persistent_state") == "yes")
    for path in texts(root, "devices/memory/source/path/text()"):
        yield StateFile(StateKind.NVDIMM, path)
    for store in select(root, "devices/pstore"):
        yield StateFile(StateKind.PSTORE, text(store, "path/text()"))
