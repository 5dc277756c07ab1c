"""On a slow link, `vmferry move` compresses where that is safe, and the guest loses no byte."""

import os
import re

import pytest

from lab.memory import check_memory
from lab.pace import restart
from lab.system import write
from support.engine.copies import rest
from support.engine.operator import REFUSED
from support.engine.slow_link import GUEST, ZSTD, move

pytestmark = [pytest.mark.lab, pytest.mark.compression]
MIGRATIONS = int(os.environ.get("VMFERRY_COMPRESSED_MIGRATIONS", "50"))
THERE, BACK = ("alpha", "bravo"), ("bravo", "alpha")
UNKNOWN_METHOD = """#!/bin/bash
exec /usr/bin/virsh "${@/#zstd/unknown}"
"""


def move_to_and_fro(operator, count):
    """Return the last move."""
    for number in range(count):
        source, target = BACK if number % 2 else THERE
        done = move(operator, source, target)
        done.require_compressed()
    assert check_memory(operator.lab, GUEST.name, target).clearings >= count
    return done


def set_own_options(lab, options):
    lab.cluster.ask("crm_resource", "-r", GUEST.name, "-p", "migrate_options", "-v", options)
    rest(lab)
    lab.wait_guest(GUEST.name)  # The change may have restarted it.


def restart_without_virtio(lab):
    """QEMU 10.0.13 gives each virtio queue 1024 entries. 11.1.3 refuses such a guest at the end of
    any migration, compressed or not."""
    config = lab.base / f"shared/vm/{GUEST.name}.xml"
    text = config.read_text().replace("dev='vda' bus='virtio'", "dev='hda' bus='ide'")
    text = re.sub(r"(?s)<interface.*</interface>", "", text)
    config.write_text(re.sub(r"<memballoon.*", "<memballoon model='none'/>", text))
    restart(lab, GUEST.name)


@pytest.mark.parametrize("releases", ["trixie,sid"])
def test_compressed_migrations_between_releases_lose_no_byte(slow_lab, operator, aftermath):
    """The guest can return, because it has the machine type of the older release."""
    restart_without_virtio(slow_lab)
    aftermath.begin()
    move_to_and_fro(operator, 2 * MIGRATIONS)
    aftermath.check()


@pytest.mark.parametrize("releases", ["trixie,trixie", "sid,sid"])
def test_compressed_migrations_lose_no_byte(operator, aftermath):
    move_to_and_fro(operator, MIGRATIONS)
    aftermath.check()


@pytest.mark.parametrize("releases", ["trixie,trixie", "sid,sid"])
def test_four_streams_of_the_site_stand_and_keep_the_memory(slow_lab, operator, aftermath):
    """vmferry itself takes as many only on a faster link, with more cores, and since QEMU 11."""
    options = "--unsafe --parallel --parallel-connections 4 --compressed --comp-methods zstd"
    set_own_options(slow_lab, options)
    aftermath.begin()
    (command,) = move_to_and_fro(operator, 6).commands
    assert f"--live {options} {GUEST.name} " in command
    aftermath.check()


@pytest.mark.parametrize("releases", ["bookworm,bookworm", "bookworm,sid"])
def test_nothing_is_compressed_with_debian_12_at_either_end(operator, aftermath):
    for way in (THERE, BACK, THERE, BACK):  # The later ones also know the measured speed.
        move(operator, *way).require_plain()
    aftermath.check()


@pytest.mark.parametrize("releases", ["trixie,trixie"])
def test_refused_compression_is_repeated_once_without(slow_lab, operator, aftermath):
    """libvirt is asked for a method that it does not know."""
    write(slow_lab.members["alpha"].root / "usr/local/sbin/virsh", UNKNOWN_METHOD, 0o755)
    done = move(operator, *THERE)
    assert ZSTD.search(done.commands[0]), done
    done.require_plain(attempts=2)
    aftermath.check()


@pytest.mark.parametrize("releases", ["sid,sid"])
def test_memory_in_a_file_gets_no_streams(slow_lab, operator, aftermath):
    """Neither from vmferry, nor from the site once it has followed the doctor's advice."""
    config = slow_lab.base / f"shared/vm/{GUEST.name}.xml"
    backing = "<memoryBacking><access mode='shared'/></memoryBacking>"
    config.write_text(config.read_text().replace("<os>", f"{backing}<os>"))
    restart(slow_lab, GUEST.name)
    aftermath.begin()
    move(operator, *THERE).require_plain()
    aftermath.check()

    set_own_options(slow_lab, "--unsafe --parallel --parallel-connections 2")
    assert "pc.ram" in operator.run("move", GUEST.name, "alpha", "--yes").expect(REFUSED).said
    report = operator.run("doctor", "--vm", GUEST.name).said
    (fix,) = [line for line in report.splitlines() if 'name="migrate_options"' in line]
    slow_lab.run("alpha", "sh", "-c", fix.partition("→")[2])
    rest(slow_lab)
    move(operator, *BACK).require_plain()
