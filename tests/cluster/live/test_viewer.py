"""A real guest's screen opens in Debian's virt-viewer, and follows a migration."""

import asyncio
import base64
import subprocess
from pathlib import Path

import pytest

from backends.journal.store import Journal
from lab import packages
from support.app_operator import at_the_app
from support.engine.acting import move
from support.waiting import until

DOMAIN = "app1-guest"
FILE = "/srv/lab/vm/app1.xml"
NETCAT = "/usr/local/bin/nc"
SCREEN = "<graphics type='vnc'/><video><model type='vga' vram='1024'/></video>"


@pytest.fixture
def display(tmp_path, monkeypatch):
    """Start an X server. Its picture is in `tmp_path`, in the format of xwd."""
    command = (
        "Xvfb",
        "-noreset",
        "-displayfd",
        "1",
        "-screen",
        "0",
        "1024x768x24",
        "-fbdir",
        tmp_path,
    )
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        monkeypatch.setenv("DISPLAY", f":{server.stdout.readline().strip()}")
        monkeypatch.delenv("WAYLAND_DISPLAY", raising=False)
        monkeypatch.setenv("NO_AT_BRIDGE", "1")
        yield
        server.terminate()


@pytest.fixture
def lab_with_screen(settled_lab, tmp_path):
    lab = settled_lab
    lab.leave_network()
    try:
        packages.install(tmp_path / "apt.log", ("virt-viewer", "xvfb", "x11-utils"))
    finally:
        lab.enter_network()

    def restart_with(xml):
        lab.run("alpha", "tee", FILE, stdin=xml)
        lab.run("alpha", "crm_resource", "--restart", "--resource", "app1")
        lab.wait_guest("app1")

    busybox = base64.b64encode(Path("/bin/busybox").read_bytes()).decode()
    for node in lab.nodes:
        lab.run(node, "sh", "-c", f"base64 -d >{NETCAT} && chmod +x {NETCAT}", stdin=busybox)
    original = lab.run("alpha", "cat", FILE)
    restart_with(original.replace("</devices>", f"{SCREEN}</devices>"))
    yield lab
    restart_with(original)
    for node in lab.nodes:
        lab.run(node, "rm", NETCAT)


def count_windows():
    """A window gets the number of its display into its title once that is connected."""
    windows = subprocess.check_output(("xwininfo", "-root", "-tree"), text=True)
    return windows.count(f"{DOMAIN} (1)")


def has_client(lab, node):
    return "Client:" in lab.run(node, "virsh", "qemu-monitor-command", "--hmp", DOMAIN, "info vnc")


@pytest.mark.variant
async def test_the_screen_opens_follows_a_migration_and_closes_with_the_board(
    lab_with_screen, display, connect, tmp_path
):
    lab, backend, journal = lab_with_screen, connect(), Journal(tmp_path / "journal")

    async def until_shown(node):
        def is_shown():
            return has_client(lab, node) and count_windows() == 1

        await asyncio.to_thread(lab.wait, is_shown, 60, f"the screen on {node} is shown")

    async with at_the_app(backend, journal) as operator:
        await backend.with_domains()
        operator.board.select("web1")
        await operator.press("W")
        await operator.until_sees("web1 has no VNC or SPICE screen")

        source = lab.where("app1")
        operator.board.select("app1")
        await operator.press("W")
        await until_shown(source)

        target = next(node for node in lab.nodes if node != source)
        await move(backend, "app1", target, journal)
        await until_shown(target)
    await until(lambda: not count_windows() and not has_client(lab, target), "the window is closed")
