"""What operators reach for daily: a domain's XML, and a shell on its node."""

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.ssh.shell import open_local
from support.app_operator import at_the_app


async def test_a_key_shows_the_xml_of_the_selected_vm(backend, journal):
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("X")
        await operator.until_sees("<name>web1</name>")


async def test_a_shell_takes_keys_until_it_ends(backend, journal, monkeypatch):
    monkeypatch.setenv("SHELL", "/bin/sh")
    monkeypatch.setattr(backend, "shell", lambda _node, size: open_local(size))
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("$")
        await operator.until_sees("Shell on alpha, open")
        await operator.press(*"tty", "enter")
        await operator.until_sees("/dev/pts/")
        await operator.press("ctrl+d")
        await operator.until_sees("the shell has ended")


async def test_read_only_opens_no_shell(journal):
    backend = SimulatedBackend(3, 12, 1, 0, "calm", read_only=True)
    async with at_the_app(backend, journal) as operator:
        operator.board.select("web1")
        await operator.press("$")
        await operator.until_sees("cannot open a shell")
