"""Guests made by `virt-install` lose only what was named, and libvirt confirms the verdicts."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager
from xml.etree import ElementTree

import pytest

from lab import Lab, LabError, power, virt_install
from lab.program import ON_NODE, install_program
from lab.virt_install import DATA, NETWORK, POOL, TEMPLATES
from lab.witness import TPM, UEFI, Witness, find_hosts
from support.engine.acting import modify
from support.engine.operator import CRITICAL, DONE, FAILED, REFUSED, Operator
from support.guides import list_blocks, read_guide
from support.waiting import PATIENCE_S

GUESTS = {
    "uefi": virt_install.with_uefi_and_tpm,
    "chain": virt_install.with_chain,
    "volume": virt_install.with_volume,
    "network": virt_install.with_network,
    "plugged": virt_install.with_hot_plugged_disk,
}
CONSENT = "--allow-state-loss"


@pytest.fixture
def site(settled_lab: Lab) -> Iterator[Lab]:
    """Build the lab anew afterwards: guests, pools, networks and TPMs are on all its nodes."""
    yield settled_lab
    settled_lab.rebuild()


def test_a_snapshot_and_a_hot_plugged_disk_outlast_a_restart(site: Lab, operator: Operator) -> None:
    virt_install.with_hot_plugged_disk(site, "alpha", "plugged")
    assert not carry_out(operator, "adopt", "plugged")
    take_snapshot(site, "plugged")
    operator.run("check").expect(CRITICAL)
    assert CONSENT in operator.run("restart", "plugged", "--yes").expect(REFUSED).said
    assert not carry_out(operator, "fix", "plugged")
    assert not carry_out(operator, "restart", "plugged")


@pytest.mark.guests
def test_guests_lose_only_what_was_named(site: Lab, operator: Operator) -> None:
    for name, install in GUESTS.items():
        install(site, "alpha", name)
    for name in ("chain", "volume", "network", "plugged"):
        assert not carry_out(operator, "adopt", name)
        assert not move(operator, name, "charlie")
        assert not carry_out(operator, "restart", name)

    assert CONSENT in operator.run("adopt", "uefi", "--yes").expect(REFUSED).said
    assert not carry_out(operator, "adopt", "uefi", CONSENT)
    assert not move(operator, "uefi", "charlie")
    assert carry_out(operator, "restart", "uefi", CONSENT) == {TPM}

    take_snapshot(site, "chain")
    virt_install.plug_disk(site, "charlie", "plugged", "vdc")
    lost = lose_node(operator, "charlie", GUESTS)
    assert lost == {"uefi": {TPM, UEFI}, "chain": {"vda"}, "plugged": {"vdc"}}

    take_snapshot(site, "network")
    release(operator, GUESTS)


@pytest.mark.guests
def test_a_failover_loses_nothing_once_the_file_is_fixed(site: Lab, operator: Operator) -> None:
    virt_install.with_hot_plugged_disk(site, "charlie", "plugged")
    assert not carry_out(operator, "adopt", "plugged")
    take_snapshot(site, "plugged")
    virt_install.plug_disk(site, "charlie", "plugged", "vdc")
    assert not carry_out(operator, "fix", "plugged")
    assert not lose_node(operator, "charlie", ["plugged"])


@pytest.mark.guests
def test_a_tpm_that_is_shared_as_adopt_advises_is_never_lost(site: Lab, operator: Operator) -> None:
    virt_install.with_uefi_and_tpm(site, "alpha", "uefi")
    witness = Witness.begin(site, "uefi")
    advice = operator.run("adopt", "uefi", "--yes").expect(REFUSED).said
    share_state(site, "uefi", advice)
    assert not witness.find_losses()

    assert not carry_out(operator, "adopt", "uefi")
    assert not move(operator, "uefi", "charlie", "--allow-reboot")
    assert not carry_out(operator, "restart", "uefi")
    assert not lose_node(operator, "charlie", ["uefi"])
    release(operator, ["uefi"])


@pytest.mark.guests
@pytest.mark.parametrize("resource", ["uefi", ""], ids=["with a resource", "without"])
def test_the_guide_keeps_tpm_and_uefi(site: Lab, operator: Operator, resource: str) -> None:
    virt_install.with_uefi_and_tpm(site, "alpha", "uefi")
    witness = Witness.begin(site, "uefi")
    if resource:
        # The worst case: the domain is transient, and alpha has an old definition.
        create_resource_by_hand(site, "uefi")
        assert not move(operator, "uefi", "charlie", CONSENT)
        assert CONSENT in operator.run("stop", "uefi", "--yes").expect(REFUSED).said

    paste_guide(site, "uefi", resource)
    assert witness.has_rebooted()
    assert not witness.find_losses()

    assert "swtpm" in operator.run("fix", "uefi", "--yes").expect(FAILED, REFUSED).said
    assert not move(operator, "uefi", "bravo", "--allow-reboot")
    assert not lose_node(operator, "bravo", ["uefi"])
    release(operator, ["uefi"])


@pytest.mark.guests
def test_libvirt_agrees_about_a_node_that_lacks_something(site: Lab, operator: Operator) -> None:
    for name, install in GUESTS.items():
        install(site, "alpha" if name == "network" else "charlie", name)
        operator.run("adopt", name, "--yes", CONSENT).expect(DONE)

    # A migration names only the network, so its bridge may differ.
    site.run("charlie", "ip", "link", "add", "br-other", "up", "type", "bridge")
    virt_install.define_network(site, "charlie", "br-other")
    assert not move(operator, "network", "charlie")

    with without_program(site, "bravo", "/usr/bin/swtpm"):
        assert_migration_fails(operator, "uefi", "TPM")
    with without_needs(site, "bravo") as lacking:
        for name, what in lacking.items():
            assert_migration_fails(operator, name, what)
        if_alpha_has_all = predict(operator, "charlie")
        with without_needs(site, "alpha"):
            if_no_node_has = predict(operator, "charlie")
            kill(site, "charlie")
            for name in GUESTS:
                assert if_no_node_has[name]["fate"] == "does not come back"
                assert not find_hosts(site, name)
        site.cluster.ask("crm_resource", "--cleanup")
        for name in GUESTS:
            site.wait_guest(name)
            assert find_hosts(site, name) == [if_alpha_has_all[name]["target"]] == ["alpha"]


@pytest.mark.guests
def test_a_start_leaves_no_uefi_variables_behind(site: Lab, operator: Operator) -> None:
    """After the boot, only the shutdown's mark knows where the guest has run."""
    virt_install.with_uefi_and_tpm(site, "charlie", "uefi")
    assert not carry_out(operator, "adopt", "uefi", CONSENT)
    witness = Witness.begin(site, "uefi")
    with power.with_systemctl(site):
        operator.run("shutdown-cluster", "--until=guests", "--yes", CONSENT).expect(DONE)
        site.cluster.ask("crm_standby", "-N", "charlie", "-v", "on")
        operator.run("shutdown-cluster", "--until=pacemaker", "--yes").expect(DONE)
        power.cut_power(site)
        for node in site.nodes:
            power.boot_without_cluster(site, node)

        assert UEFI in operator.run("start-cluster", "--yes").expect(FAILED).said
        assert not find_hosts(site, "uefi")
        assert find_hosts(site, "web1")

        operator.run("unstandby", "charlie", "--yes").expect(DONE)
        operator.run("start-cluster", "--yes").expect(DONE)
    assert witness.has_rebooted()
    assert UEFI not in witness.find_losses()


def carry_out(operator: Operator, command: str, name: str, *words: str) -> set[str]:
    """Run a command, and return what the guest has lost. Its plan must have named that."""
    witness = Witness.begin(operator.lab, name)
    plan = parse(operator.run(command, name, *words, "--yes", "--json").expect(DONE).said)
    assert witness.has_rebooted() == (command == "restart" or name in plan["stopped"])
    return assert_named(witness, [each["what"] for each in plan["state_losses"]])


def move(operator: Operator, name: str, node: str, *words: str) -> set[str]:
    """Move a guest, and return what it has lost. A preference keeps it there in a restart."""
    lost = carry_out(operator, "migrate", name, node, *words)
    assert find_hosts(operator.lab, name) == [node]
    location = f'<rsc_location id="prefer-{name}" rsc="{name}" node="{node}" score="50"/>'
    modify(operator.lab, f"<constraints>{location}</constraints>")
    return lost


def lose_node(operator: Operator, node: str, names: Collection[str]) -> dict[str, set[str]]:
    """Kill the guests' node, and return what they have lost. The audit must have named that."""
    lab = operator.lab
    witnesses, fates = [Witness.begin(lab, name) for name in names], predict(operator, node)
    kill(lab, node)
    lost = {}
    for witness in witnesses:
        fate = fates[witness.name]
        assert witness.has_rebooted()
        assert find_hosts(lab, witness.name) == [fate["target"]]
        if its := assert_named(witness, fate["loses"]):
            lost[witness.name] = its
        assert bool(its) == bool(fate["loses"])
    lab.start(node)
    lab.wait_online()
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster at rest")
    return lost


def release(operator: Operator, names: Collection[str]) -> None:
    """Release the guests. libvirt must then start each with all that it had."""
    lab = operator.lab
    for name in names:
        assert not carry_out(operator, "release", name)
        witness, [node] = Witness.begin(lab, name), find_hosts(lab, name)
        lab.run(node, "virsh", f"destroy {name}; start {name}")
        assert witness.has_rebooted()
        assert not witness.find_losses()


def assert_named(witness: Witness, named: list[str]) -> set[str]:
    lost = witness.find_losses()
    assert all(what in " ".join(named) for what in lost), f"{witness.name}: {lost}, not {named}"
    return lost


def assert_migration_fails(operator: Operator, name: str, lacking: str) -> None:
    """vmferry and libvirt must both refuse a move from charlie to bravo, for the same reason."""
    plan = parse(operator.run("preview", name, "bravo", "--json").said)
    assert plan["verdict"] == "REFUSED"
    assert lacking in str([plan["refusal"], plan["reasons"], plan["warnings"]])
    migrate = ("virsh", "migrate", "--live", "--unsafe", name, "qemu+tcp://bravo/system")
    with pytest.raises(LabError, match=f"(?s)error: .*{lacking}"):
        operator.lab.run("charlie", *migrate)


def predict(operator: Operator, node: str) -> dict[str, dict]:
    """Return what the audit expects of each VM if this node fails."""
    audit = parse(operator.run("audit", "--json").expect(DONE, FAILED).said)
    [loss] = (each for each in audit["losses"] if each["nodes"] == [node])
    return {each["vm"]: each for each in loss["vms"]}


def parse(said: str) -> dict:
    return json.loads(next(line for line in said.splitlines() if line.startswith("{")))


def kill(lab: Lab, node: str) -> None:
    lab.kill(node)
    fenced = f"./nodes/node[@name='{node}'][@online='false'][@unclean='false']"
    lab.wait(lambda: lab.crm_mon().find(fenced) is not None, PATIENCE_S, f"{node} is fenced")
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster at rest")


def share_state(lab: Lab, name: str, advice: str) -> None:
    """Follow the steps that `adopt` has printed for a guest with UEFI and a TPM."""
    [node], advice = find_hosts(lab, name), advice.replace("SHARED", "/srv/lab/vm")

    def find(pattern: str) -> set[str]:
        found = set(re.findall(pattern, advice))
        assert found, f"no step {pattern}"
        return found

    lab.run(node, "sh", "-c", *find(r"virsh shutdown \w+"))
    lab.wait(lambda: not find_hosts(lab, name), PATIENCE_S, f"{name} is shut off")
    lab.run(node, "sh", "-ec", "\n".join(find(r"cp -aT \S+ \S+")))
    for each in lab.nodes:
        lab.run(each, "sh", "-c", *find(r"mkdir -p \S+ && mount --bind \S+ \S+"))
    domain = ElementTree.fromstring(lab.run(node, "virsh", "dumpxml", name))
    system = domain.find("os")
    system[:] = [each for each in system if each.tag != "nvram"]
    system.append(ElementTree.fromstring(*find(r"<nvram>\S+</nvram>")))
    domain.find("devices/tpm/backend").attrib.update(find(r"(persistent_state)='(\w+)'"))
    lab.run(node, "virsh", "define", "/dev/stdin", stdin=ElementTree.tostring(domain, "unicode"))
    lab.run(node, "sh", "-c", *find(r"virsh start \w+"))


def create_resource_by_hand(lab: Lab, name: str) -> None:
    """Give a guest on alpha a resource like that of web1, and each node its unchanged XML."""
    config = f"/etc/libvirt/{name}.xml"
    xml = lab.run("alpha", "virsh", "dumpxml", "--inactive", name)
    for node in lab.nodes:
        lab.run(node, "tee", config, stdin=xml)
    model = lab.cib().find(".//primitive[@id='web1']")
    model.find(".//nvpair[@name='config']").set("value", config)
    primitive = ElementTree.tostring(model, "unicode").replace("web1", name)
    modify(lab, f"<resources>{primitive}</resources>")


def paste_guide(lab: Lab, name: str, resource: str) -> None:
    """Run the guide's blocks in one shell on the guest's node. Each has to succeed."""
    [node] = find_hosts(lab, name)
    install_program(lab.members[node].root)
    other_case = "Without a resource" if resource else "With a resource"
    blocks = list_blocks(read_guide("tpm-and-uefi"))
    variables, *steps = (code for text, code in blocks if not text.startswith(other_case))
    script = [
        "exec 2>&1",
        f'vmferry() {{ {ON_NODE} "$@" --yes; }}',
        variables,
        f"VM={name} RESOURCE={resource} SHARED=/srv/lab/vm",
        *(f"{{ {step} }} || exit" for step in steps),
        "echo all pasted",
    ]
    shell = shlex.join(("timeout", str(2 * PATIENCE_S), "bash", "-c", "\n".join(script)))
    said = lab.run(node, "ssh", node, shell, check=False)
    print(said)  # noqa: T201
    assert said.endswith("all pasted\n")


def take_snapshot(lab: Lab, name: str) -> None:
    """Leave the guest on an overlay, as a backup does that fails to merge it."""
    [node] = find_hosts(lab, name)
    lab.run(node, "virsh", "snapshot-create-as", name, "backup", "--disk-only", "--no-metadata")


@contextmanager
def without_needs(lab: Lab, node: str) -> Iterator[dict[str, str]]:
    """Take from a node one thing that each guest needs. Yield the names of these things."""
    hidden = {"uefi": "/usr/share/OVMF", "chain": TEMPLATES, "plugged": DATA}
    with ExitStack() as undo:
        for directory in hidden.values():
            lab.run(node, "mount", "-t", "tmpfs", "empty", directory)
            undo.callback(lab.run, node, "umount", directory)
        # A modular daemon without a client would end, and start the pool again when it returns.
        client = "virsh 'pool-list; net-list; event --all --loop' >/dev/null 2>&1 & echo $!"
        undo.callback(lab.run, node, "kill", lab.run(node, "sh", "-c", client).strip())
        for kind, name in (("pool", POOL), ("net", NETWORK)):
            lab.run(node, "virsh", f"{kind}-destroy", name)
            undo.callback(lab.run, node, "virsh", f"{kind}-start", name)
        yield {**hidden, "volume": POOL, "network": NETWORK}


@contextmanager
def without_program(lab: Lab, node: str, path: str) -> Iterator[None]:
    lab.run(node, "mv", path, f"{path}.removed")
    yield
    lab.run(node, "mv", f"{path}.removed", path)
