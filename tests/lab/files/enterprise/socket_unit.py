#!/usr/bin/python3 -S
"""Stands in for the socket units of one modular libvirt daemon, which the argument names.

It returns once the sockets listen. A connection starts the daemon, which ends when it has been
idle. SIGTERM stops the daemon, and removes the sockets.
"""

import fcntl
import os
import select
import signal
import socket
import sys
from pathlib import Path

IDLE_S = 30
FIRST_DESCRIPTOR = 3
UNIX_SOCKETS = (("", "-sock", 0o600), ("-ro", "-sock-ro", 0o666), ("-admin", "-admin-sock", 0o600))
PORTS = {"virtproxyd-tcp.socket": 16509, "virtproxyd-tls.socket": 16514}
ENABLED = Path("/etc/lab-sockets")


def listen(daemon):
    """Open the daemon's sockets, and return them by the names of their units."""
    stem = "libvirt" if daemon == "virtproxyd" else daemon
    sockets = {}
    for kind, suffix, mode in UNIX_SOCKETS:
        path = Path("/run/libvirt", stem + suffix)
        path.unlink(missing_ok=True)
        sockets[f"{daemon}{kind}.socket"] = socket.create_server(str(path), family=socket.AF_UNIX)
        path.chmod(mode)
    for unit, port in PORTS.items():
        if unit.startswith(daemon) and (ENABLED / unit).exists():
            sockets[unit] = socket.create_server(("", port))
    return sockets


def become(daemon, sockets):
    """Execute the daemon, and pass it the sockets as sd_listen_fds(3) expects them."""
    copies = [fcntl.fcntl(each, fcntl.F_DUPFD_CLOEXEC, 100) for each in sockets.values()]
    for number, copy in enumerate(copies, FIRST_DESCRIPTOR):
        os.dup2(copy, number)
    os.environ.update(
        LISTEN_PID=str(os.getpid()), LISTEN_FDS=str(len(copies)), LISTEN_FDNAMES=":".join(sockets)
    )
    program = f"/usr/sbin/{daemon}"
    os.execv(program, [program, "--timeout", str(IDLE_S)])


def serve(daemon, sockets):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    child = None
    try:
        while True:
            select.select([*sockets.values()], [], [])
            child = os.fork() or become(daemon, sockets)
            os.waitpid(child, 0)
            child = None
    finally:
        for each in sockets.values():
            if each.family == socket.AF_UNIX:
                Path(each.getsockname()).unlink(missing_ok=True)
        if child:
            os.kill(child, signal.SIGTERM)
            os.waitpid(child, 0)


def main(daemon):
    if not Path("/run/lab-ready").exists():
        sys.exit("this is not a node of the lab")
    sockets = listen(daemon)
    pid_file = Path(f"/run/{daemon}.socket.pid")
    if pid := os.fork():
        pid_file.write_text(f"{pid}\n")
        return
    os.setsid()
    try:
        serve(daemon, sockets)
    finally:
        pid_file.unlink()


main(sys.argv[1])
