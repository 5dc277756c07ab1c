"""The ssh that virt-viewer starts has vmferry's login."""

import pytest

from backends.model.access import Access
from backends.model.errors import CommandFailed
from backends.viewer.window import show_window


@pytest.fixture
def install_viewer(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))

    def install(script):
        (tmp_path / "virt-viewer").write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "virt-viewer").chmod(0o700)

    return install


async def test_key_known_hosts_configuration_and_jump_host_reach_ssh(install_viewer, tmp_path):
    key, known, config = tmp_path / "it's a key", tmp_path / "known", tmp_path / "my config"
    config.write_text("Host alpha\n  Port 2222\n")
    install_viewer(f"ssh -G alpha >{tmp_path}/settings")
    files = {"identity": key, "known_hosts": known, "ssh_config": config}
    await show_window(Access("alpha", through=Access("gate", "ops", 23), **files), "web1")
    assert {
        f"identityfile {key}",
        f"userknownhostsfile {known}",
        "port 2222",
        "proxyjump ops@gate:23",
    } <= set((tmp_path / "settings").read_text().splitlines())
    assert not list((tmp_path / "vmferry").iterdir())


async def test_a_viewer_that_fails_is_quoted(install_viewer):
    install_viewer("echo Cannot open display >&2; exit 1")
    with pytest.raises(CommandFailed, match=r"exit code 1 \(Cannot open display\)"):
        await show_window(Access("alpha"), "web1")
