"""Returns a lab to its initial state without restarting the guests."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from lab import profiles
from lab.cib import preferred_node
from lab.cluster import Cluster
from lab.pace import hurry
from lab.profiles import Profile
from lab.system import LabError, wait, write
from support.waiting import PATIENCE_S

if TYPE_CHECKING:
    from lab.lab import Lab


ADD = ("cibadmin", "--modify", "--allow-create", "--xml-text")
REPLACE = ("cibadmin", "--replace", "--scope", "configuration", "--xml-pipe")


def keep_pristine(cluster: Cluster, base: Path) -> None:
    """Remember the configuration of a cluster that has just come up."""
    text = json.dumps(cluster.configuration())
    write(base / "plain.json", text)
    write(base / "pristine.json", text)


def adopt(lab: Lab, profile: Profile | None) -> None:
    """Configure a lab at rest as this profile has it, or plainly; that is its seed from now on."""
    plain: dict[str, str] = json.loads((lab.base / "plain.json").read_text())
    text = _whole(plain) if profile is None else profiles.configured(profile, plain, lab.nodes)
    _replace_seed(lab, text)


@contextmanager
def seeded(lab: Lab, configuration: str) -> Iterator[None]:
    """Give the lab this seed for a while. The next `settle` after that restores the usual one."""
    usual = (lab.base / "pristine.json").read_text()
    try:
        _replace_seed(lab, configuration)
        yield
    finally:
        write(lab.base / "pristine.json", usual)


def _replace_seed(lab: Lab, configuration: str) -> None:
    lab.cluster.ask(*REPLACE, stdin=configuration)
    _wait_idle(lab)
    write(lab.base / "pristine.json", json.dumps(lab.cluster.configuration()))


def settle(lab: Lab) -> bool:
    """Undo everything; was there anything to undo? Raises LabError where the cluster does not
    follow."""
    _repair_machines(lab)
    _wait_idle(lab)
    steps = (_forget_failures, _restore_configuration, _bring_home, _forget_stays)
    undone = [step(lab) for step in steps]
    if any(undone) and lab.cluster.failures():
        raise LabError("something failed while the lab was brought back to its seed")
    return any(undone)


def restore(lab: Lab) -> None:
    """Switch every node on, and undo failures and changes of the configuration. VMs stay where they
    are."""
    _repair_machines(lab)
    _restore_configuration(lab)
    _wait_idle(lab)
    _forget_failures(lab)


def _repair_machines(lab: Lab) -> None:
    lab.mend_fencing()
    for name in lab.nodes:
        lab.restore_ssh(name)
    wait(lambda: _power_on(lab), PATIENCE_S, "all nodes are online", every_s=1)
    for node in lab.members.values():
        for domain in node.run("virsh", "list", "--state-paused", "--name", check=False).split():
            node.run("virsh", "resume", domain, check=False)


def _power_on(lab: Lab) -> bool:
    """Start what is off, again and again: a node back too early is fenced once more."""
    for name, node in lab.members.items():
        if node.init_pid:
            node.start_daemons()
        else:
            lab.start(name)
    return lab.cluster.is_online()


def _forget_failures(lab: Lab) -> bool:
    """Clean up under maintenance: without it a VM whose history is wiped counts as stopped."""
    if not lab.cluster.failures():
        return False
    # Without probes Pacemaker would forget a running guest, and start it once more.
    options = ("crm_attribute", "--type", "crm_config")
    lab.cluster.ask(*options, "--name", "enable-startup-probes", "--delete")
    maintenance = (*options, "--name", "maintenance-mode")
    lab.cluster.ask(*maintenance, "--update", "true")
    lab.cluster.ask("crm_resource", "--cleanup")
    _wait_idle(lab)
    lab.cluster.ask(*maintenance, "--delete")
    _wait_idle(lab)
    return True


def _restore_configuration(lab: Lab) -> bool:
    commands = list(_differences(lab))
    for words, stdin in commands:
        lab.cluster.ask(*words, stdin=stdin)
    if commands:
        _wait_idle(lab)
    return bool(commands)


def _differences(lab: Lab) -> Iterator[tuple[tuple[str, ...], str | None]]:
    """The commands, and what they read, that make the configuration the seed again.

    It is replaced as a whole: half of it may refer to what the other half does not have any more.
    """
    pristine: dict[str, str] = json.loads((lab.base / "pristine.json").read_text())
    if lab.cluster.configuration() != pristine:
        yield REPLACE, _whole(pristine)
    for name in lab.cluster.standby_until_reboot():
        yield ("crm_attribute", "-N", name, "-l", "reboot", "-n", "standby", "--delete"), None
    if lab.cluster.crm_mon().find("./fence_history/fence_event") is not None:
        yield ("stonith_admin", "--cleanup", "--history=*"), None


def _whole(sections: Mapping[str, str]) -> str:
    return "".join(("<configuration>", *sections.values(), "</configuration>"))


def _bring_home(lab: Lab) -> bool:
    placement = lab.cluster.placement()
    away = {
        vm.group or vm.name: preferred_node(vm, lab.nodes)
        for vm in lab.vms
        if placement.get(vm.name) != preferred_node(vm, lab.nodes)
    }
    if away:
        # In one write: with one for each, the second would wait until the first has arrived.
        wishes = "".join(
            f'<rsc_location id="home-{name}" rsc="{name}" node="{node}" score="INFINITY"/>'
            for name, node in away.items()
        )
        lab.cluster.ask(*ADD, f"<constraints>{wishes}</constraints>")
        wait(lambda: _is_home(lab), PATIENCE_S, "every VM is on its preferred node")
        _wait_idle(lab)
        _restore_configuration(lab)
    return bool(away)


def _forget_stays(lab: Lab) -> bool:
    """A plan tells of them, and a test is to see the same whatever ran before it."""
    stays = lab.cluster.earlier_stays()
    for vm, node in stays:
        words = ("--refresh", "--resource", vm, "--node", node, "--force")
        lab.cluster.ask("crm_resource", *words)
    if stays:
        _wait_idle(lab)
    return bool(stays)


def _is_home(lab: Lab) -> bool:
    hurry(lab)
    placement = lab.cluster.placement()
    return all(placement.get(vm.name) == preferred_node(vm, lab.nodes) for vm in lab.vms)


def _wait_idle(lab: Lab) -> None:
    def idle() -> bool:
        hurry(lab)
        return lab.cluster.is_idle()

    wait(idle, PATIENCE_S, "the cluster is idle")
