"""The key for a guest's screen opens virt-viewer, or says what to do instead."""

import shlex
from pathlib import Path

import pytest

from backends.model.access import Access
from support.app_operator import at_the_app
from tui.actions import viewer

VNC = "<graphics type='vnc'/>"


@pytest.fixture
def give_screen(backend, monkeypatch):
    """Lend the simulated cluster what only real nodes have."""
    monkeypatch.delenv("DISPLAY", raising=False)
    monkeypatch.delenv("WAYLAND_DISPLAY", raising=False)

    def give(graphics, **login):
        async def find_access(node):
            return Access(node, **login)

        async def read_xml(_backend, _vm):
            return f"<domain><devices>{graphics}</devices></domain>"

        monkeypatch.setattr(backend, "find_access", find_access)
        monkeypatch.setattr(viewer, "read_xml", read_xml)

    return give


async def test_without_a_display_the_command_has_the_login_and_names_what_it_lacks(
    backend, journal, give_screen
):
    on_socket = "<graphics type='vnc'><listen type='socket'/></graphics>"
    login = {"user": "ops", "port": 2222, "identity": Path("/my key"), "uses_sudo": True}
    give_screen(on_socket, through=Access("gate"), **login)
    async with at_the_app(backend, journal, (80, 24)) as operator:
        operator.board.select("web1")
        await operator.press("W")
        await operator.until_sees("no graphical display")
        for text in ("ProxyJump gate", 'IdentityFile "/my key"', "cannot use sudo"):
            assert operator.sees(text)
        await operator.press("y")
        uri = "qemu+ssh://ops@alpha:2222/system?keyfile=/my%20key"
        words = ["virt-viewer", "--connect", uri, "--domain-name", "--", "web1"]
        assert shlex.split(operator.app.clipboard) == words


@pytest.mark.parametrize(
    ("graphics", "message"),
    [
        ("", "web1 has no VNC or SPICE screen"),
        ("<graphics type='spice'><listen type='none'/></graphics>", "listens nowhere"),
        (VNC, "virt-viewer is not installed here"),
    ],
)
async def test_what_is_missing_is_named(
    backend, journal, give_screen, monkeypatch, tmp_path, graphics, message
):
    give_screen(graphics)
    monkeypatch.setenv("DISPLAY", "unused")
    monkeypatch.setenv("PATH", str(tmp_path))
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("W")
        await operator.until_sees(message)


async def test_a_read_only_board_offers_no_screen(backend, journal, give_screen, monkeypatch):
    give_screen(VNC)
    monkeypatch.setattr(backend, "writer", None)
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("W")
        await operator.until_sees("virt-viewer would let you type")
        assert operator.app.screen is operator.main
