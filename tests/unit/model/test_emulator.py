"""The probe of a running QEMU, on a process that maps its memory as QEMU does."""

import mmap
import subprocess
import sys

import pytest

from backends.model.emulator import parse_emulator, running_probe

GUEST = """
import mmap, os, sys
with open(sys.argv[1], "r+b") as file:
    memory = mmap.mmap(file.fileno(), 0, int(sys.argv[2]))
if "-kernel" in sys.argv:
    os.closerange(3, 100)
print(flush=True)
input()
"""


def ask(folder, pid):
    (folder / "web1.pid").write_text(str(pid))
    script = running_probe("web1").script.replace("/run/libvirt/qemu", str(folder))
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)
    return parse_emulator(done.stdout)


def ask_guest(folder, name, *words, flags=mmap.MAP_SHARED, is_deleted=False):
    file = folder / name
    file.write_bytes(bytes(mmap.PAGESIZE))
    command = [sys.executable, "-c", GUEST, file, str(flags), *words]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as guest:
        guest.stdout.readline()
        if is_deleted:
            file.unlink()
        qemu = ask(folder, guest.pid)
        guest.communicate(b"\n")
    return qemu


@pytest.mark.parametrize("flags", [mmap.MAP_SHARED, mmap.MAP_PRIVATE])
@pytest.mark.parametrize("name", ["pc.ram", "my  nvdimm (old)", "ram (deleted)"])
def test_a_file_with_memory_is_found_among_the_libraries(tmp_path, name, flags):
    qemu = ask_guest(tmp_path, name, flags=flags)
    assert qemu.memory_files == (str(tmp_path / name),)
    assert not qemu.arrives_in_empty_memory


@pytest.mark.parametrize(
    ("name", "is_safe"), [("qemu_back_mem.pc.ram.x4Fq9z", True), ("pc.ram", False)]
)
def test_a_deleted_file_is_safe_only_if_qemu_has_made_it(tmp_path, name, is_safe):
    assert ask_guest(tmp_path, name, is_deleted=True).arrives_in_empty_memory is is_safe


def test_a_kernel_is_mapped_too_but_is_no_memory_of_the_guest(tmp_path):
    assert ask_guest(tmp_path, "vmlinuz", "-kernel", flags=mmap.MAP_PRIVATE).arrives_in_empty_memory


def test_uefi_is_loaded_on_the_target(tmp_path):
    machine = "pc-q35-10.0,pflash0=libvirt-pflash0-format"
    qemu = ask_guest(tmp_path, "qemu_back_mem.pc.ram.x4Fq9z", "-machine", machine, is_deleted=True)
    assert qemu.memory_files == () and not qemu.arrives_in_empty_memory


@pytest.mark.parametrize(
    ("path", "is_safe"),
    [
        ("/memfd:memory-backend-memfd (deleted)", True),
        ("/[aio] (deleted)", True),
        ("/dev/zero (deleted)", True),
        ("/dev/vhost-vdpa-0", True),
        ("/dev/shm/ivshmem0", False),
        ("/dev/dax0.0", False),
        ("/dev/hugepages/web1", False),
    ],
)
def test_kinds_of_mappings(path, is_safe):
    qemu = parse_emulator(f"flash: 0\nmaps {path}\nend of maps\n")
    assert qemu.arrives_in_empty_memory is is_safe


@pytest.mark.parametrize("pid", ["", 2**22 + 1])
def test_nothing_is_known_of_a_process_that_cannot_be_read(tmp_path, pid):
    qemu = ask(tmp_path, pid)
    assert qemu.memory_files is None and not qemu.arrives_in_empty_memory
