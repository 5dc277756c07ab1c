"""Opens the screen of a VM in virt-viewer, or shows the command that does."""

from __future__ import annotations

import shlex
from functools import partial

from backends.aio.race import until_one_ends
from backends.guest import read_xml
from backends.model.access import Access
from backends.model.cluster import VM, Cluster, VMState
from backends.model.errors import CommandFailed, VmferryError
from backends.model.replace import replace
from backends.viewer.command import Listener, build_command, find_listener, list_missing_settings
from backends.viewer.relay import require_relay
from backends.viewer.window import find_obstacle, show_window
from tui.action import ActionSpec, Scope
from tui.dialogs.notice import error_content
from tui.dialogs.paste import PasteDialog
from tui.session.runner import NO_VM, ActionRunner
from widgets.base.selection import Selection
from widgets.base.text import escape_control

VIEWER = ActionSpec(
    "viewer",
    "Screen",
    "Open the guest's graphical console in virt-viewer (VNC, SPICE)",
    Scope.VM,
    "W",
    changes=False,
)
_READ_ONLY = "vmferry is in read-only mode, and virt-viewer would let you type into the guest"
_NO_SUDO = "virt-viewer cannot use sudo, so your login user needs access to the screen's socket."
_NEEDS = (
    "check that you can log in with ssh. virt-viewer logs in by itself, without sudo. "
    "For a password or a passphrase it needs ssh-askpass"
)


class ViewerAction:
    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner
        self._backend = runner.backend

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return cluster.is_live and chosen.vm is not None

    def objection(self, chosen: Selection) -> str | None:
        if self._backend.cluster.history_position is not None:
            return "the console is not available while you are viewing the past"
        if why := self._backend.why_unavailable("a console"):
            return why
        vm = self._runner.selected_vm(chosen)
        if vm is None:
            return NO_VM
        if self._runner.read_only:
            return _READ_ONLY
        return f"{vm.id} is not running" if vm.node is None else None

    def begin(self, chosen: Selection) -> None:
        vm, objection = self._runner.selected_vm(chosen), self.objection(chosen)
        if objection or vm is None:
            self._runner.warn(objection or NO_VM)
            return
        # A second window replaces the first: most screens serve one client at a time.
        work = partial(self._open, vm)
        self._runner.ui.run_in_background(f"screen of {vm.id}", work, exclusive=True)

    async def _open(self, vm: VM) -> None:
        following: VM | None = vm
        try:
            while following is not None:
                following = await self._show_on_its_node(following)
        except VmferryError as error:
            heading = f"Cannot open the screen of {escape_control(vm.id)}"
            self._runner.ui.show_error(heading, error_content(error))

    async def _show_on_its_node(self, vm: VM) -> VM | None:
        """Show the screen. Return the VM if it has moved while its window was open."""
        access = await self._backend.find_access(vm.node or "")
        listener = find_listener(vm.id, await read_xml(self._backend, vm))
        if not access.is_local:
            await require_relay(self._backend, vm.node or "")
        caveats = [_NO_SUDO] if access.uses_sudo and listener is Listener.SOCKET else []
        if obstacle := find_obstacle(access):
            self._runner.ui.open(_offer_command(vm, access, obstacle, caveats))
            return None
        moved: VM | None = None

        async def wait_for_move() -> None:
            nonlocal moved
            async for cluster in self._backend.states():
                now = cluster.vm(vm.id)
                if now is not None and _runs_elsewhere(cluster, now, vm.node):
                    moved = now
                    return

        self._runner.ui.notify(" ".join([f"Opening the screen of {vm.id} on {vm.node}.", *caveats]))
        try:
            await until_one_ends(show_window(access, vm.domain or vm.id), wait_for_move())
        except CommandFailed as error:
            error.fix = _NEEDS
            raise
        return moved


def _runs_elsewhere(cluster: Cluster, vm: VM, node: str | None) -> bool:
    has_arrived = vm.state is not VMState.STARTING and cluster.migration(vm.id) is None
    return has_arrived and vm.node not in (None, node)


def _offer_command(vm: VM, access: Access, obstacle: str, caveats: list[str]) -> PasteDialog:
    # The desktop is another machine, even if vmferry runs on the node.
    command = build_command(replace(access, is_local=False), vm.domain or vm.id)
    notes = list(caveats)
    if settings := list_missing_settings(access):
        notes.append("Some SSH settings do not fit into a URI. Add this to ~/.ssh/config:")
        notes += [f"Host {access.host}", *(f"  {line}" for line in settings)]
    lead = f"{obstacle} Run this on a desktop with virt-viewer:"
    return PasteDialog(f"Screen of {vm.id} on {vm.node}", lead, shlex.join(command), notes)
