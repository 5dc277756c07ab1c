"""What administrators and their scripts do to the lab, with Pacemaker's and libvirt's own tools."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from lab import Lab, reset
from lab.cib import domain_xml
from lab.pace import held, hurried, restart
from lab.site import IMAGES, WEB1, WEB2
from support.engine.copies import fail_copy, is_copying, rest
from support.engine.operator import DONE, FAILED, Operator, Running

OLD_MAC, NEW_MAC = "52:54:00:4c:", "52:54:00:4d:"
"""How the address of a guest begins, before and after an edit."""
PULL_BACKUP = """<domainbackup mode='pull'>
  <server transport='unix' socket='/tmp/backup.sock'/>
  <disks><disk name='vda' type='file'><scratch file='/tmp/backup.scratch'/></disk></disks>
</domainbackup>"""
SMALL_MEMORY = r"""
sed -E 's/^(MemTotal:).*/\1 4194304 kB/
        s/^(MemFree:|MemAvailable:).*/\1 1572864 kB/
        s/^(Buffers:|Cached:).*/\1 0 kB/' /proc/meminfo >/run/meminfo
mount --bind /run/meminfo /proc/meminfo
"""


class Site:
    """Changes guests, files and nodes. `close` reverts what `Lab.reset` would not."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._altered: set[str] = set()
        self._cleanups = ExitStack()

    def close(self) -> None:
        with self._cleanups:
            altered = [vm for vm in self._lab.vms if vm.name in self._altered]
            for vm in altered:
                self.definition(vm.name).write_text(domain_xml(vm))
            if altered:
                reset.restore(self._lab)
            for vm in altered:
                restart(self._lab, vm.name)

    def virsh(self, command: str, vm: str, *arguments: str) -> str:
        """Run a command on the guest's node."""
        return self._lab.run(
            self._lab.where(vm), "virsh", command, self._lab.domains[vm], *arguments
        )

    def alter(self, command: str, vm: str, *arguments: str) -> None:
        """Run a command of virsh that changes the guest until its next start."""
        self._altered.add(vm)
        self.virsh(command, vm, *arguments)

    def definition(self, vm: str) -> Path:
        return self._lab.base / f"shared/vm/{vm}.xml"

    def edit(self, vm: str, old: str, new: str, encoding: str = "utf-8") -> None:
        """Replace text in the VM's config file."""
        self._altered.add(vm)
        text = self.definition(vm).read_text()
        assert old in text
        self.definition(vm).write_text(text.replace(old, new), encoding)

    def create_image(self, name: str) -> str:
        """Create a file on the shared storage, and return its path on the nodes."""
        path = self._reserve_image(name)
        self._lab.run("alpha", "truncate", "--size=1M", path)
        return path

    def take_snapshot(self, vm: str) -> str:
        """Freeze the guest's image as backup scripts do, and return the path of the overlay."""
        self.alter("snapshot-create-as", vm, "backup", "--disk-only", "--atomic", "--no-metadata")
        return self._reserve_image(f"{vm}.backup")

    def _reserve_image(self, name: str) -> str:
        self._cleanups.callback((self._lab.base / "shared/images" / name).unlink, missing_ok=True)
        return f"{IMAGES}/{name}"

    @contextmanager
    def backup(self, vm: str) -> Iterator[None]:
        """Run a pull backup, as virtnbdbackup does, and assert that nothing ends it early."""
        virsh, domain = (self._lab.where(vm), "virsh"), self._lab.domains[vm]
        self._lab.run(*virsh, "backup-begin", domain, "/dev/stdin", stdin=PULL_BACKUP)
        try:
            yield
            assert "Backup" in self._lab.run(*virsh, "domjobinfo", domain)
        finally:
            self._lab.run(*virsh, "domjobabort", domain, check=False)

    def shrink_nodes(self) -> None:
        """Make each node report 4 GiB of memory, of which 1.5 GiB are available."""
        for node in self._lab.nodes:
            self._lab.run(node, "sh", "-ec", SMALL_MEMORY)
            self._cleanups.callback(self._lab.run, node, "umount", "--lazy", "/proc/meminfo")

    def set_meta(self, vm: str, name: str, value: str) -> None:
        self._lab.cluster.ask("crm_resource", "-r", vm, "--meta", "-p", name, "-v", value)

    def delete_meta(self, vm: str, name: str) -> None:
        self._lab.cluster.ask("crm_resource", "-r", vm, "--meta", "-d", name)

    def assert_evacuated(self, node: str) -> None:
        status = self._lab.crm_mon().find(f"nodes/node[@name='{node}']")
        assert (status.get("standby"), status.get("resources_running")) == ("true", "0")
        assert not self._lab.run(node, "virsh", "list", "--name").split()

    def end_standby(self, node: str) -> None:
        """End the standby, and wait for the VMs that their `cli-prefer` brings back."""
        self._lab.cluster.ask("crm_attribute", "--node", node, "--name", "standby", "--delete")
        with hurried(self._lab):
            rest(self._lab)


@contextmanager
def during_first_copy(evacuation: Running) -> Iterator[str]:
    """Keep the first migration from alpha going. Yield the VM that waits for its turn."""
    lab = evacuation.lab
    with held(lab, WEB1, WEB2):
        evacuation.until(lambda: is_copying(lab, WEB1) or is_copying(lab, WEB2), "a copy")
        yield WEB2 if is_copying(lab, WEB1) else WEB1


@contextmanager
def during_evacuation(operator: Operator, site: Site) -> Iterator[str]:
    """Run the block during an evacuation of alpha, which has to succeed. Then end the standby.
    Yield the VM that waits for its turn."""
    with operator.running("evacuate", "alpha", "--at-once=1", "--yes") as evacuation:
        with during_first_copy(evacuation) as waiting:
            yield waiting
        evacuation.end().expect(DONE)
    site.assert_evacuated("alpha")
    site.end_standby("alpha")


def confirm_and_fail_copy(command: Running, vm: str, source: str) -> None:
    with held(command.lab, vm):
        command.confirm()
        command.until(lambda: is_copying(command.lab, vm, source), f"the copy of {vm}")
        fail_copy(command.lab, vm, source)
    command.end().expect(FAILED)
