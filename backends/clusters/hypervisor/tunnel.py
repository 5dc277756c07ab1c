"""How vmferry reaches a node's libvirt: by a forwarded socket, or by a command that relays bytes.

sshd opens a forwarded socket as the login's own user, and may be configured not to
(`DisableForwarding`, `AllowStreamLocalForwarding`). A command needs only an ordinary session, and
runs through sudo where that is configured.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

from backends.clusters.hypervisor.daemon import GET_PERMISSION, check_daemon
from backends.clusters.ssh import Host
from backends.clusters.ssh.relay import local_socket
from backends.model.distribution import Package, advise_install
from backends.model.errors import NotPermitted, Unreachable

SOCKETS = ("/run/libvirt/libvirt-sock", "/run/libvirt/virtqemud-sock")
"""Of the monolithic daemon (or virtproxyd), and of the modular one."""

_LOOK = r"""
tool=$(command -v virt-ssh-helper || command -v nc || command -v ncat || command -v socat)
for socket; do
  grep -qE " 00010000 0001 01 +[0-9]+ (/var)?$socket\$" /proc/net/unix || continue
  if [ -w "$socket" ]; then echo "open $socket $tool"; else echo "closed $socket"; fi
done
"""
"""Prints a line for each socket on which a process listens: whether this login may connect to it,
which takes write permission (unix(7)), and which program could relay bytes."""


@asynccontextmanager
async def libvirt_socket(host: Host, sockets: Sequence[str] = SOCKETS) -> AsyncIterator[Path]:
    """A local socket that leads to the node's libvirt. Leaving the context disconnects its user.

    Raises `LibvirtDown` only if the node itself has shown it, `NotPermitted` if the login may not
    use libvirt, and `Unreachable` or `TimedOut` if there is no way to reach it.
    """
    async with AsyncExitStack() as stack:
        if not host.uses_sudo and (path := await _forwarded(host, sockets, stack)):
            yield path
            return
        command = await relay_command(host, sockets)
        if command is None:
            if host.uses_sudo and (path := await _forwarded(host, sockets, stack)):
                yield path
                return
            raise Unreachable(
                "sshd does not forward libvirt's socket, and no virt-ssh-helper, nc or socat is"
                " installed to relay it",
                where=host.name,
                fix="set AllowStreamLocalForwarding in sshd_config, or "
                f"{advise_install(Package.NETCAT, None)}",
            )
        process = await stack.enter_async_context(host.interact(command))
        yield await stack.enter_async_context(local_socket(process))


async def _forwarded(host: Host, sockets: Sequence[str], stack: AsyncExitStack) -> Path | None:
    for socket in sockets:
        try:
            return await stack.enter_async_context(host.forward(socket))
        except Unreachable:
            if not host.connected:
                raise
    return None


async def relay_command(host: Host, sockets: Sequence[str] = SOCKETS) -> tuple[str, ...] | None:
    """The command that relays bytes to libvirt on the node; `None` if no such program is there.

    Raises `LibvirtDown`, `NotPermitted`, `Unreachable` or `TimedOut`.
    """
    answer = await host.run(("sh", "-c", _LOOK, "sh", *sockets))
    found = [line.split() for line in answer.stdout.decode(errors="replace").splitlines()]
    if not found:
        await check_daemon(host)
    return choose_relay(found, host.name)


def choose_relay(found: list[list[str]], node: str) -> tuple[str, ...] | None:
    """The command for the first usable socket, from what `_LOOK` printed.

    Raises `Unreachable` or `NotPermitted`.
    """
    if not found:
        raise Unreachable("libvirt listens on none of its usual sockets", where=node)
    usable = next((words for words in found if words[0] == "open"), None)
    if usable is None:
        raise NotPermitted(
            f"this login may not open {found[0][1]}",
            where=node,
            fix=GET_PERMISSION,
        )
    _, socket, *tool = usable
    match Path(tool[0]).name if tool else None:
        case "virt-ssh-helper":
            return tool[0], "qemu:///system"
        case "nc" | "ncat":
            return tool[0], "-U", socket
        case "socat":
            return tool[0], "-", f"UNIX-CONNECT:{socket}"
    return None
