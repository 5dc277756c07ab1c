"""What the watcher concludes from a node's `virsh`, for which a script stands in."""

from __future__ import annotations

import asyncio
import os

import pytest

from backends.aio.race import cancel
from backends.clusters.hypervisor import daemon, watcher
from backends.clusters.ssh import LocalHost
from backends.command_log import CommandLog
from backends.model import daemons
from backends.model.cluster import HypervisorState
from support.waiting import until


@pytest.fixture
async def watch(tmp_path, monkeypatch):
    """Return a function that starts a watcher, with this script as the node's virsh. `setup`
    stands in for the script that lists its daemons."""
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(watcher, "load_client", lambda: None)
    host, tasks = LocalHost("here", CommandLog()), []

    def start(virsh, setup=""):
        monkeypatch.setattr(daemon, "_CONNECT", daemon._CONNECT.replace(daemons.SCRIPT, setup))
        for name, script in (("virsh", virsh), ("virt-admin", "exit 1")):
            (tmp_path / name).write_text(f"#!/bin/sh\ncd {tmp_path}\n{script}\n")
            (tmp_path / name).chmod(0o755)
        watching = watcher.Watcher(host, "here", lambda: None)
        tasks.append(asyncio.create_task(watching.run()))
        return watching

    yield start
    await cancel(*tasks)
    await host.close()


@pytest.mark.parametrize(
    ("error", "state", "reason"),
    [
        ("'/run/libvirt/virtqemud-sock': No such file or directory", "DOWN", "; start virtqemud"),
        ("'/run/libvirt/libvirt-sock': Connection refused", "DOWN", "; start libvirtd"),
        ("'/run/libvirt/virtqemud-sock' fehlgeschlagen: Datei", "DOWN", "; start virtqemud"),
        ("no connection driver available for qemu:///system", "DOWN", "no connection driver"),
        ("'/run/libvirt/libvirt-sock': Permission denied", "UNKNOWN", "--sudo"),
        ("authentication unavailable: no polkit agent available", "UNKNOWN", "--sudo"),
    ],
)
async def test_libvirt_is_down_if_virsh_cannot_connect_although_it_may(watch, error, state, reason):
    said = f"error: failed to connect to the hypervisor\nerror: {error}"
    watching = watch(f'echo "{said}" >&2; exit 1')
    await until(lambda: reason in (watching.view.hypervisor.reason or ""), "the reason")
    assert watching.view.hypervisor.state is HypervisorState[state]


async def test_login_without_permission_sees_that_virtqemud_is_stopped(watch):
    virsh = """echo "error: failed to connect to the hypervisor"
    case $* in
      *--readonly*) echo "error: '/run/libvirt/virtqemud-sock-ro': No such file or directory" ;;
      *) echo "error: '/run/libvirt/libvirt-sock': Permission denied" ;;
    esac; exit 1"""
    watching = watch(virsh, setup="echo /usr/sbin/virtqemud")
    await until(lambda: watching.view.hypervisor.reason, "the reason")
    assert watching.is_stopped and watching.view.hypervisor.reason.endswith("start virtqemud")


async def test_libvirt_is_not_down_if_only_a_sample_fails(watch):
    watching = watch("case $* in *domstats*) echo no statistics; exit 1 ;; esac")
    await until(lambda: "no statistics" in (watching.view.hypervisor.reason or ""), "the reason")
    assert watching.view.hypervisor.state is HypervisorState.UNKNOWN


async def test_reset_is_seen_after_a_restart_of_libvirtd_has_ended_the_listener(watch):
    watching = watch("""case $* in
      *domstats*) echo "idle: 1"; echo "Domain: 'db1'" ;;
      event*)
        [ -e restarted ] || { touch restarted; echo "events received: 0"; exit; }
        echo "event 'reboot' for domain 'db1'"; exec sleep 600 ;;
    esac""")
    await until(lambda: watching.view.sample, "a sample")
    await until(lambda: (now := watching.view.sample) and now.domains["db1"].reset_at, "the reset")
