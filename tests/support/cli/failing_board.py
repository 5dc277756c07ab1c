"""Runs the board or a command on a simulated cluster, as a process: `PART ARGS…`.

SIGUSR1 breaks that part of the screen. The migration of web1 crawls until SIGUSR2 makes it fail.
At the end, `~/cluster.json` says what has become of the cluster.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import sys
from pathlib import Path

from backends.clusters.simulated import SimulatedBackend
from tui.app import VmferryApp
from tui.cli.entry import run_command_line
from widgets.board import Board


def fail(*_: object) -> None:
    typed = os.environ["TYPED"]
    raise ZeroDivisionError(f"nobody thought of {len(typed)} letters")


def break_screen(app: VmferryApp) -> None:
    board = app.query_one(Board)
    match sys.argv[1]:
        case "handler":
            board.call_later(fail)
        case "render":
            board.render_line = fail
            board.refresh()
        case "worker":
            board.run_worker(fail, thread=True)


def main() -> int:
    backend = SimulatedBackend(3, 16, 1, 1, "calm")
    guest = backend.world.guest("web1")
    guest.dirty_rate_bytes_per_s, guest.migration_speed_bytes_per_s = 0.0, 8 << 20
    boots = guest.boots

    def fail_copy() -> None:
        backend.world.execute(("virsh", "-c", "qemu:///system", "domjobabort", "web1"), guest.host)
        backend.speed = 10

    def on_ready(app: VmferryApp) -> None:
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGUSR1, break_screen, app)

    open_backend, close_backend = backend.open, backend.close

    async def open_and_listen() -> None:
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR2, fail_copy)
        await open_backend()

    async def close_and_report() -> None:
        await close_backend()
        cluster = backend.world.cluster()
        vm = cluster.vm("web1")
        state = {
            "reboots": guest.boots - boots,
            "migrates": bool(cluster.migrations),
            "clean": not (cluster.records or cluster.failures or vm.constraints or vm.maintenance),
        }
        (Path.home() / "cluster.json").write_text(json.dumps(state))

    VmferryApp.on_ready, backend.open, backend.close = on_ready, open_and_listen, close_and_report
    return run_command_line(sys.argv[2:], lambda _: backend)


if __name__ == "__main__":
    sys.exit(main())
