"""From a running guest to its first live migration, and out of Pacemaker again: on one boot."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from backends.model.replace import replace
from lab import VMS, Lab, reset
from lab.cib import VM, domain_xml
from search.oracle import read_log
from support.engine.acting import modify
from support.engine.aftermath import configuration
from support.engine.copies import exact_configuration
from support.engine.operator import DONE, FAILED, REFUSED, Operator
from support.waiting import PATIENCE_S

DISK, FILE = "/srv/lab/images/wiki.img", "/srv/lab/vm/wiki.xml"
LOCAL_DISK, BY_HAND = "/var/lib/libvirt/wiki.img", "/srv/lab/vm/by-hand.xml"
BARE = f"""<resources><primitive id="wiki" class="ocf" provider="heartbeat" type="VirtualDomain">
  <instance_attributes id="wiki-p"><nvpair id="wiki-c" name="config" value="{BY_HAND}"/></instance_attributes>
  <operations>
    <op id="wiki-start" name="start" interval="0s" timeout="90s"/>
    <op id="wiki-stop" name="stop" interval="0s" timeout="90s"/>
    <op id="wiki-monitor" name="monitor" interval="60s" timeout="30s"/>
  </operations>
</primitive></resources>"""  # noqa: E501
IDLE = replace(VMS[0], dirty_mib_per_s=0.0, buffer_mib=1)
BUSY = replace(VMS[0], dirty_mib_per_s=36.0, buffer_mib=40)


@pytest.fixture
def site(settled_lab: Lab) -> Iterator[Lab]:
    """Nothing of the domain `wiki` outlasts a test."""
    lab = settled_lab
    yield lab
    stop = ("--meta", "--set-parameter", "target-role", "--parameter-value", "Stopped")
    lab.run("alpha", "crm_resource", "--resource", "wiki", *stop, check=False)
    for node in lab.nodes:
        lab.run(node, "virsh", "destroy wiki; undefine wiki", check=False)
    # A failed test may have left it unmanaged. Deleted while active, it gets its node fenced.
    lab.run("alpha", "crm_resource", "--refresh", "--resource", "wiki", check=False)
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster at rest")
    reset.restore(lab)
    for node in lab.nodes:
        lab.run(node, "rm", "-rf", DISK, FILE, LOCAL_DISK, BY_HAND, "/etc/libvirt/vms")


def define(
    lab: Lab, node: str = "charlie", disk: str = DISK, *, start: bool = True, like: VM = IDLE
) -> None:
    xml = domain_xml(like).replace("web1", "wiki")
    xml = re.sub(r"<uuid>\w{8}", "<uuid>00000000", xml).replace(":41:01", ":41:77")
    lab.run(node, "tee", BY_HAND, stdin=xml.replace(DISK, disk))
    lab.run(node, "truncate", "--size=8M", disk)
    lab.run(node, "virsh", "define", BY_HAND)
    if start:
        lab.run(node, "virsh", "start", "wiki")


def listed(lab: Lab, *options: str) -> list[str]:
    """The nodes whose `virsh list` has it."""
    return [n for n in lab.nodes if "wiki" in lab.run(n, "virsh", "list", "--name", *options)]


def add_tag(lab: Lab, tag: str, vm: str) -> None:
    tags = f'<tags><tag id="{tag}"><obj_ref id="{vm}"/></tag></tags>'
    modify(lab, f"<configuration>{tags}</configuration>")


def transport_owners(lab: Lab) -> list[str]:
    path = ".//primitive[@id='wiki']//nvpair[@name='migration_transport']/../.."
    return [each.tag for each in lab.cib().iterfind(path)]


@contextmanager
def one_boot(lab: Lab) -> Iterator[None]:
    """The scheduler orders no stop and no start of any guest, and `wiki` keeps its boot id."""
    before, read = lab.wait_guest("wiki"), {n: len(read_log(lab, n)) for n in lab.nodes}
    yield
    lab.wait(lab.cluster.is_idle, PATIENCE_S, "the cluster at rest")
    logs = "".join(read_log(lab, node)[start:] for node, start in read.items())
    guests = "|".join(("wiki", *(vm.name for vm in VMS)))
    assert not re.findall(rf"Actions: (?:Stop|Start|Restart|Recover|Move) +(?:{guests}) .*", logs)
    assert lab.wait_guest("wiki").boot_id == before.boot_id


@pytest.mark.short
def test_a_guest_is_adopted_migrated_and_released(site: Lab, operator: Operator) -> None:
    define(site)
    site.run("charlie", "virsh", "autostart", "wiki")
    add_tag(site, "shared", "web1")
    before = configuration(site)
    with one_boot(site):
        operator.run("adopt", "wiki", "--yes").expect(DONE)
        assert (listed(site), listed(site, "--autostart")) == (["charlie"], [])
        add_tag(site, "shared", "wiki")
        add_tag(site, "own", "wiki")
        operator.run("migrate", "wiki", "bravo", "--yes").expect(DONE)
        operator.run("release", "wiki", "--yes").expect(DONE)
    assert listed(site) == listed(site, "--persistent") == ["bravo"]
    assert configuration(site) == before
    assert site.cib().find(".//lrm_resource[@id='wiki']") is None


@pytest.mark.variant
def test_a_bare_vm_is_fixed_and_then_migrates_also_for_a_standby(
    site: Lab, operator: Operator
) -> None:
    define(site, "alpha")
    modify(site, BARE)
    with one_boot(site):
        advice = operator.run("doctor", "--vm", "wiki").said
        assert 'value="tcp"' in advice and "restarts the VM" not in advice
        assert "pcs resource update" in operator.run("fix", "wiki", "--yes").expect(DONE).said
        operator.run("migrate", "wiki", "charlie", "--yes").expect(DONE)
        site.cluster.ask("crm_standby", "--node", "charlie", "--update", "on")
        site.wait(lambda: listed(site) in (["alpha"], ["bravo"]), PATIENCE_S, "it has left")
        site.wait(site.cluster.is_idle, PATIENCE_S, "the cluster at rest")
        operator.run("undo", "-n", "2", "--yes").expect(DONE)
    assert not [line for line in configuration(site) if "wiki" in line and "migrat" in line]


@pytest.mark.variant
def test_a_stopped_vm_gets_its_transport_on_the_resource(site: Lab, operator: Operator) -> None:
    define(site, "alpha")
    modify(site, BARE)
    site.wait_guest("wiki")
    operator.run("stop", "wiki", "--yes").expect(DONE)
    operator.run("fix", "wiki", "--yes").expect(DONE)
    assert transport_owners(site) == ["primitive"]
    operator.run("undo", "--yes").expect(DONE)
    assert transport_owners(site) == []


@pytest.mark.variant
def test_a_new_vm_gets_its_transport_on_the_resource(site: Lab, operator: Operator) -> None:
    """Its example names no transport. Like each VM on the lab's tmpfs, it needs `--unsafe`."""
    settings = """<instance_attributes id="plain-o">
      <nvpair id="plain-unsafe" name="migrate_options" value="--unsafe"/></instance_attributes>
      <meta_attributes id="plain-m"><nvpair id="plain-allow" name="allow-migrate" value="true"/>
      <nvpair id="plain-role" name="target-role" value="Stopped"/></meta_attributes><operations>"""
    plain = BARE.replace("wiki", "plain").replace("by-hand", "plain")
    modify(site, plain.replace("<operations>", settings))
    define(site)
    with one_boot(site):
        operator.run("adopt", "wiki", "--like", "plain", "--yes").expect(DONE)
        assert transport_owners(site) == ["primitive"]
        operator.run("migrate", "wiki", "bravo", "--yes").expect(DONE)


@pytest.mark.variant
def test_tuning_wins_over_the_parameters_of_migrate_to_and_is_taken_back(
    site: Lab, operator: Operator
) -> None:
    def migration() -> str:
        return site.run("alpha", "pgrep", "-af", "^virsh .*migrate --live", check=False)

    define(site, "alpha", like=BUSY)
    modify(site, BARE)
    with one_boot(site):
        operator.run("fix", "wiki", "--yes").expect(DONE)
        [own] = site.cib().iterfind(".//primitive[@id='wiki']//op/instance_attributes")
        modify(
            site,
            f"""<instance_attributes id="{own.get("id")}" score="1000">
            <nvpair id="wiki-options" name="migrate_options" value="--unsafe"/>
            <nvpair id="wiki-speed" name="migration_speed" value="22"/></instance_attributes>""",
        )
        before = exact_configuration(site)
        with operator.running("migrate", "wiki", "charlie", "--yes") as move:
            move.until(migration, "the copy")
            assert "--unsafe --auto-converge wiki qemu+tcp://charlie/" in migration()
            move.end().expect(DONE)
    assert (listed(site), exact_configuration(site)) == (["charlie"], before)


@pytest.mark.variant
def test_a_guest_on_a_local_disk_is_kept_on_its_node(site: Lab, operator: Operator) -> None:
    define(site, disk=LOCAL_DISK)
    path = "/etc/libvirt/vms/wiki.xml"
    with one_boot(site):
        said = operator.run("adopt", "wiki", "--definition", path, "--yes").expect(DONE).said
        assert "the VM can run only on charlie" in said and LOCAL_DISK in said
        assert all("<name>wiki</name>" in site.run(node, "cat", path) for node in site.nodes)
        operator.run("migrate", "wiki", "bravo", "--yes", "--allow-reboot").expect(REFUSED)
        operator.run("undo", "--yes").expect(DONE)


@pytest.mark.variant
def test_a_domain_that_is_shut_off_stays_so_and_can_be_started(
    site: Lab, operator: Operator
) -> None:
    define(site, start=False)
    operator.run("adopt", "wiki", "--yes").expect(DONE)
    assert listed(site) == []
    operator.run("start", "wiki", "--yes").expect(DONE)
    site.wait_guest("wiki")


@pytest.mark.variant
def test_a_guest_that_the_probes_miss_gets_no_resource(site: Lab, operator: Operator) -> None:
    define(site)
    site.run("charlie", "virsh", "autostart", "wiki")
    one_line = site.run("charlie", "cat", BY_HAND).replace("\n", "")  # the agent finds no name
    site.run("charlie", "tee", BY_HAND, stdin=one_line)
    before = configuration(site)
    with one_boot(site):
        operator.run("adopt", "wiki", "--definition", BY_HAND, "--yes").expect(FAILED)
    assert (configuration(site), listed(site, "--autostart")) == (before, ["charlie"])


@pytest.mark.variant
def test_a_colleague_finishes_the_release_of_a_vm_with_dependents(
    site: Lab, operator: Operator, colleague: Operator
) -> None:
    define(site)
    modify(
        site,
        BARE.replace("<primitive", '<group id="g"><primitive').replace("</res", "</group></res"),
    )
    members = "".join(f'<resource_ref id="{each}"/>' for each in ("g", "web1", "web2"))
    modify(
        site,
        f"""<configuration><constraints>
        <rsc_order id="chain"><resource_set id="chain-set">{members}</resource_set></rsc_order>
        <rsc_colocation id="beside" rsc="app1" with-rsc="wiki" score="INFINITY"/>
        </constraints></configuration>""",
    )
    with one_boot(site):
        with operator.running("release", "wiki", "--yes") as running:
            running.until(lambda: "clear the operation history" in running.said, "the first write")
            assert "depend on wiki: app1, web1, web2" in running.interrupt().said
        colleague.insist("release", "wiki", "--yes").expect(DONE)
    assert [each.get("id") for each in site.cib().iter("resource_ref")] == ["web1", "web2"]
    assert not [line for line in configuration(site) if "wiki" in line]


@pytest.mark.variant
def test_a_missing_or_failing_agent_is_named_with_its_node(site: Lab, operator: Operator) -> None:
    """The agent is a site's own, so that the monitors of the other VMs go on."""
    agent = "/usr/lib/ocf/resource.d/site/VirtualDomain"
    stock = agent.replace("site", "heartbeat")
    adopt = ("adopt", "wiki", "--agent", "ocf:site:VirtualDomain", "--yes")
    define(site)
    with one_boot(site):
        try:
            for node in ("alpha", "bravo"):
                site.run(node, "install", "-D", stock, agent)
            assert "is not installed on charlie" in operator.run(*adopt).expect(REFUSED).said
            site.run("charlie", "install", "-D", stock, agent)
            failure = '1a [ "$1" != monitor ] || { echo ocf-exit-reason:no xmllint >&2; exit 5; }'
            site.run("charlie", "sed", "-i", failure, agent)
            said = " ".join(operator.run(*adopt).expect(FAILED).said.split())
            assert "probe failed on charlie (no xmllint)" in said
        finally:
            for node in site.nodes:
                site.run(node, "rm", "-f", agent)
