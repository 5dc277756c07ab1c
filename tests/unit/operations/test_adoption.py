"""What the simulated cluster does not have: templates, sets, tags, and real files."""

from __future__ import annotations

import subprocess

import pytest
from lxml import etree

from backends.doctor.checks.resource.fixes import set_for_migrations
from backends.doctor.resources import Resource, parse_configuration
from backends.domain.model import Domain
from backends.model.cluster import VM, Cluster, VMState
from backends.model.commands import definition_commands, resource_commands
from backends.model.errors import Refused
from backends.operations.workflows.adoption.resource import (
    Wishes,
    choose_names,
    draft_resource,
    list_needs,
)
from backends.operations.workflows.adoption.utilization import derive_utilization
from backends.operations.workflows.fixes.habits import list_peers
from backends.operations.workflows.fixes.shortcomings import _warn_of_settings
from backends.pacemaker.agents import KNOWN
from backends.pacemaker.cib.edits import edited, effective_commands
from backends.pacemaker.cib.references import plan_removal
from backends.pacemaker.cib.reversal import are_same, list_settings
from backends.pacemaker.cib.vm_settings import read_parameters, settings
from backends.pacemaker.config.resolver import ResolvedConfig


def parameters(owner: str, **values: str) -> str:
    pairs = (f'<nvpair id="{owner}-{k}" name="{k}" value="{v}"/>' for k, v in values.items())
    return f'<instance_attributes id="{owner}-p">{"".join(pairs)}</instance_attributes>'


def vm(name: str) -> str:
    own = parameters(name, config=f"/srv/{name}/domain.xml", force_stop="1", migration_user="kvm")
    return f'<primitive id="vm_{name}" template="guest">{own}</primitive>'


CIB = f"""<cib><configuration><resources>
  <template id="guest" class="ocf" provider="seapath" type="VirtualDomain">
    {parameters("guest", migration_transport="ssh")}
    <operations><op id="guest-to" name="migrate_to" interval="0" timeout="7min"/></operations>
  </template>
  {vm("a")}<group id="g">{vm("b")}</group>{vm("c")}
  <clone id="daemons"><primitive id="libvirtd" class="systemd" type="libvirtd"/></clone>
  <clone id="mounts"><primitive id="fs" class="ocf" provider="heartbeat" type="Filesystem"/></clone>
</resources><constraints>
  <rsc_order id="o1" first="daemons" then="all"/><rsc_order id="o2" first="mounts" then="all"/>
  <rsc_location id="l" rsc="one" node="alpha" score="5"/>
  <rsc_order id="chain">
    <resource_set id="s1"><resource_ref id="vm_a"/></resource_set>
    <resource_set id="s2"><resource_ref id="g"/></resource_set>
    <resource_set id="s3"><resource_ref id="vm_c"/></resource_set>
  </rsc_order>
</constraints><tags>
  <tag id="all"><obj_ref id="vm_a"/><obj_ref id="vm_b"/></tag>
  <tag id="one"><obj_ref id="vm_b"/></tag>
</tags></configuration></cib>""".encode()


def test_a_new_resource_follows_the_others_but_not_their_storage_or_their_risks():
    cluster = Cluster(vms=tuple(VM(f"vm_{name}", VMState.RUNNING, name) for name in "abc"))
    configuration = parse_configuration(CIB)
    draft = choose_names(cluster, list_peers(cluster, configuration), "wiki", Wishes())
    own = etree.fromstring(draft_resource(CIB, KNOWN, draft, {}).argv[-1])
    assert dict(own.attrib) == {"id": "vm_wiki", "template": "guest"}
    assert [each.get("value") for each in own.iter("nvpair")] == ["/srv/wiki/domain.xml", "kvm"]
    assert own.find(".//op[@name='migrate_to']") is None
    assert [e.purpose for e in list_needs(configuration, draft, ())] == [
        "start vm_wiki after daemons"
    ]


@pytest.mark.parametrize(
    ("domain", "name"), [("büro", "buro"), ("Übung", "Ubung"), ("7+maß", "vm-7-mass")]
)
def test_a_resource_name_keeps_the_letters_of_its_domain(domain, name):
    assert choose_names(Cluster(), [], domain, Wishes()).name == name


@pytest.mark.parametrize(("domain", "step"), [("my vm [b]", "domrename"), ("почта", "--name")])
def test_an_unusable_name_is_refused_with_the_next_step(domain, step):
    with pytest.raises(Refused, match=step):
        choose_names(Cluster(), [], domain, Wishes())


@pytest.mark.parametrize(("need", "anchor"), [("vm_b", "vm_b"), ("g", "g"), ("fs", "mounts")])
def test_a_guest_is_tied_to_a_group_only_if_that_is_named(need, anchor):
    draft = choose_names(Cluster(), [], "wiki", Wishes(needs=(need,)))
    assert [each.purpose for each in list_needs(parse_configuration(CIB), draft, ())] == [
        f"start wiki after {anchor}",
        f"run wiki only where {anchor} is",
    ]


@pytest.mark.parametrize(
    ("name", "values", "own", "warns"),
    [
        ("vcpu", (1, 2, 2), "4", False),
        ("cpu", (100, 200, 200), "400", False),
        ("memory", (2048, 2048, 4096), "16384", False),
        ("size", (2, 2, 4), "16", False),
        ("slots", (1, 1, 1), "1", False),
        ("ram", (3, 4, 5), "24", True),
        ("iops", (500, 30, 7), None, True),
    ],
)
def test_utilization_follows_how_the_site_counts(name, values, own, warns):
    sizes = {"a": (1, 2), "b": (2, 2), "c": (2, 4)}
    vms = (VM(n, VMState.RUNNING, vcpus=c, memory_bytes=m << 30) for n, (c, m) in sizes.items())
    peers = [
        Resource(n, "", utilization={name: str(v)}) for n, v in zip(sizes, values, strict=True)
    ]
    guest = Domain("git", memory_bytes=16 << 30, current_vcpus=4)
    derived = derive_utilization(Cluster(vms=tuple(vms)), peers, guest)
    assert (derived.values.get(name), bool(derived.warnings)) == (own, warns)


def test_a_removal_leaves_no_reference_and_keeps_the_order_of_the_others():
    removal = plan_removal(CIB, "vm_b")
    after = edited(CIB, (*removal.detachments, *removal.deletions))
    assert removal.dependents == ("vm_c",)
    assert not [name for name in (b'"vm_b"', b'"g"', b'"one"', b'"s2"') if name in after]
    assert {*parse_configuration(after).dependencies.ordered_after("vm_c")} == {
        "vm_a",
        "fs",
        "libvirtd",
    }


def test_a_resource_whose_settings_another_shares_is_not_removed():
    shared = CIB.replace(b'<group id="g">', b'<group id="g"><instance_attributes id-ref="a-p"/>')
    with pytest.raises(Refused, match="g refers to a-p"):
        plan_removal(shared, "vm_a")


def test_parameters_on_migrate_to_count_for_the_doctor_and_for_tuning():
    cib, values = CIB, [("migration_transport", "tls"), ("migration_transport", "tcp")]
    for name, value in (*values, ("migrate_options", "--p2p")):
        (fix,) = set_for_migrations(parse_configuration(cib).resources["vm_a"], name, value)
        cib = edited(cib, [fix.command])
        assert not fix.restarts and not effective_commands(cib, [fix.command])
    own = parse_configuration(cib).resources["vm_a"]
    assert own.parameters["migration_transport"] == "tcp"
    assert own.operations["migrate_to"]["timeout"] == "7min"
    primitive = next(ResolvedConfig(etree.fromstring(cib)).primitives())
    read = read_parameters(primitive, primitive.parameters(), KNOWN)
    assert settings(primitive, primitive.parameters(), read).migrate_options == "--p2p"


def test_a_value_on_migrate_to_is_corrected_there_even_for_a_stopped_vm():
    cib = CIB
    for value, is_stopped in (("shh", False), ("tcp", True)):
        own = parse_configuration(cib).resources["vm_a"]
        (fix,) = set_for_migrations(own, "migration_transport", value, is_stopped=is_stopped)
        cib = edited(cib, [fix.command])
    assert parse_configuration(cib).resources["vm_a"].parameters["migration_transport"] == "tcp"


def test_parameters_are_compared_unless_an_earlier_release_stored_the_settings():
    changed = list_settings(
        edited(CIB, [resource_commands.set_parameter("vm_a", "migration_user", "x")]), "vm_a"
    )
    assert not are_same(changed, list_settings(CIB, "vm_a"))
    assert are_same(changed, ("allow-migrate=None",))


def test_a_definition_is_written_whole_or_not_at_all_and_replaces_nothing(tmp_path):
    path, xml = tmp_path / "new $(folder)" / "wiki.xml", "<graphics passwd='hidden'/>"

    def write(content: str, arrived: int | None = None) -> bool:
        command = definition_commands.create_definition(str(path), content, "alpha")
        assert content not in str(command)
        return (
            subprocess.run(command.argv, input=command.stdin[:arrived], text=True).returncode == 0
        )

    assert not write(xml, arrived=5) and not path.exists()
    assert write(xml) and write(xml) and not write("<other/>")
    assert (path.read_text(), path.stat().st_mode & 0o777) == (xml, 0o600)
    assert [*path.parent.iterdir()] == [path]


def test_the_warning_about_tcp_does_not_pass_other_transports_off_as_safe():
    def warn(transport):
        setting = resource_commands.set_parameter("vm_a", "migration_transport", transport)
        return [*_warn_of_settings([setting])]

    (warning,) = warn("tcp")
    assert "Even with ssh or tls, the guest's memory is sent unencrypted unless" in warning
    assert warn("ssh") == []
