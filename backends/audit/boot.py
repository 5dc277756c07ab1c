"""What the next boot of a node starts that it should not, and what it does not start. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Mapping

from backends.model.cluster import Cluster
from backends.model.commands import power_commands
from backends.model.findings import NO_ANSWER, Probe, ProbeResult
from backends.model.plan import Command

_CLUSTER_UNITS = ("corosync", "corosync-qdevice", "pacemaker", "pacemaker_remote")
_STORAGE_UNITS = ("sanlock", "wdmd", "multipathd", "open-iscsi", "iscsi", "o2cb", "lvmlockd", "dlm")
_UNITS = (*_CLUSTER_UNITS, *_STORAGE_UNITS)
ENABLED = Probe(
    "units at boot",
    f"""
set -- $(systemctl is-active {" ".join(_UNITS)})
[ $# != 0 ] || exit 0
for unit in {" ".join(_UNITS)}; do
  if [ "$1" = active ] || [ "$unit" = pacemaker ]; then
    echo "$unit $(systemctl is-enabled "$unit")"
  fi
  [ $# = 0 ] || shift
done
""",
)
"""Prints the units that are in use, each with whether it is enabled; nothing without systemd."""
_AUTOSTART = Probe(
    "autostart",
    r"""
command -v virsh >/dev/null || exit 0
virsh -q -c qemu:///system list --all --autostart --name && exit
[ "$(id -u)" = 0 ] || exit
ls /etc/libvirt/qemu/autostart 2>/dev/null | sed 's/\.xml$//'
""",
)
"""In a standby, Pacemaker may have stopped libvirt."""
_MOUNTS = Probe(
    "mounts at boot",
    r"""
findmnt -ln -o FSTYPE,TARGET -t gfs2,ocfs2,nfs,nfs4,ceph,fuse.glusterfs | while read -r type path; do
  if findmnt --fstab -n -O nonoauto --mountpoint "$path" >/dev/null ||
    systemctl -q is-enabled "$(systemd-escape -p --suffix=mount "$path")" ||
    grep -qsF "<path>$path</path>" /etc/libvirt/storage/autostart/*.xml
  then echo "boot $type $path"; else echo "manual $type $path"; fi
done
""",  # noqa: E501
)
BOOT_PROBES = (ENABLED, _AUTOSTART, _MOUNTS)
Answers = Mapping[str, ProbeResult]


def start_commands(node: str, answers: Answers) -> tuple[Command, ...]:
    """What starts the cluster on a node where it is not enabled. Pacemaker pulls in corosync."""
    disabled = _disabled_units(answers)
    if "pacemaker_remote" in _unit_states(answers):
        disabled.discard("pacemaker")
    units = [unit for unit in _CLUSTER_UNITS if unit in disabled]
    return (power_commands.start_units(node, units),) if set(units) - {"corosync"} else ()


def read_cluster_units(answers: Answers) -> tuple[tuple[str, str], ...]:
    """Return the cluster's units that are in use, each with whether it is enabled."""
    return tuple(each for each in _unit_states(answers).items() if each[0] in _CLUSTER_UNITS)


def find_second_copies(cluster: Cluster, node: str, answers: Answers) -> Iterator[str]:
    domains = {line.strip() for line in answers.get(_AUTOSTART.name, NO_ANSWER).lines}
    for vm in cluster.vms:
        if (domain := vm.domain or vm.id) in domains:
            yield (
                f"libvirt starts {domain} when {node} boots, so {vm.id} would run twice: run "
                f"`virsh autostart --disable {shlex.quote(domain)}` there"
            )


def find_missing(
    cluster: Cluster, node: str, answers: Answers, disks: Collection[str], managed: Collection[str]
) -> Iterator[str]:
    """What guests need there, and nothing starts at boot. `disks`: the paths of theirs. `managed`:
    the directories that Pacemaker mounts."""
    services = {
        each.agent.rpartition(":")[2].removesuffix(".service") for each in cluster.resources
    }
    for unit in sorted(_disabled_units(answers).intersection(_STORAGE_UNITS) - services):
        yield f"{unit} is running on {node} but not enabled at boot; run `systemctl enable {unit}`"
    for when, _, path in _mounts(answers):
        used = any(disk.startswith(f"{path}/") for disk in disks)
        if when == "manual" and used and path not in managed:
            yield f"nothing mounts {path} when {node} boots, so guests that use it cannot return"


def find_doubts(node: str, answers: Answers) -> Iterator[str]:
    if not answers.get(_AUTOSTART.name, NO_ANSWER).ok:
        yield f"whether libvirt starts a VM when {node} boots"
    if not all(answers.get(each.name, NO_ANSWER).ok for each in (ENABLED, _MOUNTS)):
        yield f"whether the cluster and its storage start when {node} boots"


def cluster_filesystems(answers: Answers) -> tuple[str, ...]:
    """The mounts that the other nodes have to recover after a power cut."""
    return tuple(path for _, kind, path in _mounts(answers) if kind in ("gfs2", "ocfs2"))


def _mounts(answers: Answers) -> list[list[str]]:
    rows = (line.split(maxsplit=2) for line in answers.get(_MOUNTS.name, NO_ANSWER).lines)
    return [row for row in rows if len(row) == 3]


def _unit_states(answers: Answers) -> dict[str, str]:
    return dict(line.partition(" ")[::2] for line in answers.get(ENABLED.name, NO_ANSWER).lines)


def _disabled_units(answers: Answers) -> set[str]:
    return {unit for unit, state in _unit_states(answers).items() if state == "disabled"}
