"""The settings of VMs and of the cluster in Pacemaker."""

from __future__ import annotations

import pytest

from backends.doctor.checks.guest import stored
from backends.doctor.checks.network import alternatives
from backends.doctor.checks.resource import (
    cluster,
    config,
    dependencies,
    domain_file,
    fencing,
    timeouts,
)
from backends.doctor.resources import Resource, parse_configuration
from backends.model.cluster import Cluster, Node, NodeState
from backends.model.findings import ProbeResult, State
from backends.model.plan import Action, ActionKind, Prediction
from backends.model.replace import replace
from backends.pacemaker.releases import Release
from support.doctor.cases import GiB, found, make, only, vm
from support.doctor.cases import resource as configured

FENCING = Resource("fence", "stonith:fence_ipmilan")
LINKS = {"*": {"link speeds": "alpha 10000\nbravo 10000\n"}}


class TestAllowMigrate:
    def test_allowed(self) -> None:
        assert only(config.judge, make(), "allow-migrate").state is State.OK

    @pytest.mark.parametrize(
        ("meta", "seen"), [({}, "is not set"), ({"allow-migrate": "no"}, "is no")]
    )
    def test_not_allowed_is_a_warning_with_a_command(self, meta: dict[str, str], seen: str) -> None:
        context = make(vms=[(vm(), configured(meta=meta))])
        finding = only(config.judge, context, "allow-migrate")
        assert finding.state is State.WARNING and seen in finding.seen
        assert finding.fixes[0].command is not None and not finding.fixes[0].restarts


class TestTransportParameter:
    @pytest.mark.parametrize("name", ["tcp", "ssh", "tls", "libssh2"])
    def test_known(self, name: str) -> None:
        own = configured(parameters={"migration_transport": name})
        finding = only(config.judge, make(vms=[(vm(), own)]), "migration_transport")
        assert finding.state is State.OK

    def test_unset_means_tls(self) -> None:
        own = configured(parameters={})
        finding = only(config.judge, make(vms=[(vm(), own)]), "migration_transport")
        assert finding.state is State.OK and "TLS" in finding.seen

    def test_a_misspelt_one_is_wrong_and_restarts_a_vm_without_own_operations(self) -> None:
        own = configured(parameters={"migration_transport": "shh"})
        finding = only(alternatives.judge, make(vms=[(vm(), own)]), "migration_transport")
        assert finding.state is State.WRONG
        assert [fix.restarts for fix in finding.fixes] == [True]


@pytest.mark.parametrize(
    ("role", "states"),
    [("Started", []), ("Stopped", [State.NOT_USED]), ("Slave", [State.WARNING])],
)
def test_target_role(role: str, states: list[State]) -> None:
    own = configured(meta={"allow-migrate": "true", "target-role": role})
    context = make(vms=[(vm(), own)])
    assert [state for state, _, _ in found(config.judge, context, "target-role")] == states


def test_what_is_not_recorded_while_it_goes_on_is_a_warning() -> None:
    told = {"migrate_to": {"record-pending": "false"}, "stop": {"record-pending": "true"}}
    context = make(vms=[(vm(), configured(operations=told))])
    finding = only(config.judge, context, "record-pending")
    assert finding.state is State.WARNING and finding.seen.endswith("false for migrate_to")
    assert found(config.judge, make(), "record-pending") == []


def test_newer_releases_record_a_copy_whatever_they_are_told() -> None:
    told = {"migrate_to": {"record-pending": "false"}, "stop": {"record-pending": "false"}}
    context = make(vms=[(vm(), configured(operations=told))])
    newer = replace(context, configuration=replace(context.configuration, release=Release(2, 1, 8)))
    assert only(config.judge, newer, "record-pending").seen.endswith("false for stop")


def test_an_agent_that_looks_like_a_vm_is_named() -> None:
    context = make(others=[Resource("dom", "ocf:heartbeat:Xen"), FENCING])
    finding = only(config.judge, context, "agent")
    assert finding.state is State.WARNING and "dom is run by ocf:heartbeat:Xen" in finding.seen


def test_an_agent_that_names_no_domain_is_reported_although_libvirt_has_found_it() -> None:
    own = Resource("web1", "ocf:site:VirtualDomain")
    assert "no known parameter" in only(config.judge, make(vms=[(vm(), own)]), "agent").seen
    named = make(vms=[(vm(), replace(own, domain="web1"))])
    assert not [each for each in config.judge(named) if each.check == "agent"]


def test_a_cluster_without_vms() -> None:
    assert only(config.judge, make(vms=()), "agent").state is State.NOT_USED


def test_utilization_counts_only_where_pacemaker_looks_at_it() -> None:
    assert only(config.judge, make(), "utilization").state is State.NOT_USED
    context = make(options={"placement-strategy": "balanced"})
    assert found(config.judge, context, "utilization") == [
        (State.WARNING, "alpha", None),
        (State.WARNING, "bravo", None),
        (State.WARNING, None, "web1"),
    ]


class TestTimeouts:
    def context(self, timeout: str | None, memory_gib: float = 8, speed: str = "") -> State:
        parameters = {"migration_transport": "tcp", **({"migration_speed": speed} if speed else {})}
        operations = {"migrate_to": {"timeout": timeout} if timeout else {}}
        own = configured(parameters=parameters, operations=operations)
        context = make(LINKS, vms=[(vm(memory_bytes=int(memory_gib * GiB)), own)])
        return only(timeouts.judge, context, "timeout of migrate_to").state

    @pytest.mark.parametrize(
        ("timeout", "memory_gib", "speed", "state"),
        [
            ("120s", 8, "", State.OK),
            ("2min", 8, "", State.OK),
            ("5s", 8, "", State.WRONG),
            ("10s", 8, "", State.WARNING),
            ("60s", 8, "32", State.WRONG),
            ("600s", 8, "32", State.OK),
            (None, 64, "", State.WRONG),
            (None, 4, "", State.OK),
        ],
    )
    def test_the_copy_must_fit_into_the_timeout(
        self, timeout: str | None, memory_gib: float, speed: str, state: State
    ) -> None:
        assert self.context(timeout, memory_gib, speed) is state

    def test_the_fix_is_a_timeout_that_would_do(self) -> None:
        own = configured(operations={"migrate_to": {"id": "op7", "timeout": "5s"}})
        context = make(LINKS, vms=[(vm(memory_bytes=200 * GiB), own)])
        (fix,) = only(timeouts.judge, context, "timeout of migrate_to").fixes
        assert fix.command is not None
        assert 'id="op7"' in fix.command.argv[-1] and 'timeout="690s"' in fix.command.argv[-1]

    @pytest.mark.parametrize(
        ("memory", "links"), [(None, "bravo 10000\n"), (GiB, "bravo -1\n"), (GiB, "")]
    )
    def test_what_is_not_known_is_not_judged(self, memory: int | None, links: str) -> None:
        context = make({"*": {"link speeds": links}}, vms=[(vm(memory_bytes=memory), configured())])
        assert only(timeouts.judge, context, "timeout of migrate_to").state is State.UNKNOWN

    def test_the_slowest_link_counts(self) -> None:
        links = "bravo 10000\ncharlie 100\n"
        own = configured(operations={"migrate_to": {"timeout": "120s"}})
        context = make(
            {"alpha": {"link speeds": links}},
            nodes=["alpha", "bravo", "charlie"],
            vms=[(vm(memory_bytes=8 * GiB), own)],
        )
        assert only(timeouts.judge, context, "timeout of migrate_to").state is State.WRONG

    def test_migrate_from_on_the_default_is_a_warning(self) -> None:
        finding = only(timeouts.judge, make(LINKS), "timeout of migrate_from")
        assert finding.state is State.WARNING and "monitor_scripts" not in finding.why
        scripted = configured(parameters={"monitor_scripts": "/usr/local/bin/is-up"})
        context = make(LINKS, vms=[(vm(), scripted)])
        assert "monitor_scripts" in only(timeouts.judge, context, "timeout of migrate_from").why
        own = configured(operations={"migrate_from": {"timeout": "60s"}})
        context = make(LINKS, vms=[(vm(), own)])
        assert found(timeouts.judge, context, "timeout of migrate_from") == []

    def test_a_vm_that_never_migrates_needs_no_time(self) -> None:
        assert found(timeouts.judge, make(vms=[(vm(), configured(meta={}))])) == []


class TestConfigFile:
    FILE = "/vm/web1.xml"

    def sums(
        self, home: str = "alpha", **texts: str | None
    ) -> list[tuple[State, str | None, str | None]]:
        outputs = {
            node: {"config files": f"{text}  {self.FILE}\n" if text else ""}
            for node, text in texts.items()
        }
        context = make(outputs, nodes=list(texts), vms=[(vm(node=home), configured())])
        return found(domain_file.judge, context)

    def test_equal(self) -> None:
        assert self.sums(alpha="1", bravo="1") == [(State.OK, None, "web1")]

    def test_missing(self) -> None:
        assert self.sums(alpha="1", bravo=None) == [(State.WRONG, "bravo", "web1")]

    @pytest.mark.parametrize(
        ("on_alpha", "on_bravo", "is_lost"),
        [
            ("nfs4   /vm\n", "", True),
            ("nfs4   /vm\n", "autofs /vm\n", True),
            ("nfs4   /vm\n", "nfs4   /vm\n", False),
            ("nfs4   /v\n", "", False),
            ("xfs    /vm\n", "", False),
        ],
    )
    def test_no_copy_is_advised_into_the_mount_point_of_a_lost_share(
        self, on_alpha: str, on_bravo: str, is_lost: bool
    ) -> None:
        root, mounts = "ext4   /\n", domain_file.MOUNTS
        context = make(
            {
                "alpha": {"config files": f"1  {self.FILE}\n", mounts.name: root + on_alpha},
                "bravo": {"config files": "", mounts.name: root + on_bravo},
            }
        )
        assert list(domain_file.further_probes(context, "alpha")) == [mounts]
        finding = only(domain_file.judge, context, "config file")
        assert ("/vm (nfs4) is not mounted" in finding.seen) is is_lost
        assert finding.fixes[0].lines[-1].startswith("mount /vm" if is_lost else "scp ")

    def test_missing_everywhere(self) -> None:
        assert len(self.sums(alpha=None, bravo=None)) == 2

    def test_the_odd_one_is_wrong(self) -> None:
        assert self.sums(alpha="1", bravo="2", charlie="2") == [(State.WRONG, "alpha", "web1")]

    def test_of_two_the_one_where_it_does_not_run_is_wrong(self) -> None:
        assert self.sums(alpha="1", bravo="2") == [(State.WRONG, "bravo", "web1")]
        assert self.sums(alpha="1", bravo="2", home="bravo") == [(State.WRONG, "alpha", "web1")]

    def test_no_answer_is_unknown(self) -> None:
        context = make({"alpha": {"config files": f"1  {self.FILE}"}, "bravo": {}})
        assert (State.UNKNOWN, "bravo", None) in found(domain_file.judge, context)

    def test_names_that_sha256sum_escapes(self) -> None:
        assert stored.parse_checksums("\\abc  /vm/a\\\\b\\nc\n") == {"/vm/a\\b\nc": "abc"}


class TestCluster:
    def test_fencing(self) -> None:
        assert only(fencing.judge, make(others=[FENCING]), "fencing").state is State.OK
        off = make(others=[FENCING], options={"stonith-enabled": "false"})
        assert only(fencing.judge, off, "fencing").state is State.WRONG
        renamed = make(others=[FENCING], options={"fencing-enabled": "false"})
        assert only(fencing.judge, renamed, "fencing").state is State.WRONG
        assert only(fencing.judge, make(), "fencing").state is State.WRONG

    @pytest.mark.parametrize(
        ("off", "advised"),
        [
            (["stonith-enabled"], "stonith-enabled"),
            (["fencing-enabled"], "fencing-enabled"),
            (["stonith-enabled", "fencing-enabled"], "fencing-enabled"),
        ],
    )
    def test_fencing_is_turned_on_by_the_option_that_counts(self, off, advised) -> None:
        finding = only(fencing.judge, make(options=dict.fromkeys(off, "false")), "fencing")
        assert finding.fixes[-1].lines[0].endswith(f"--name {advised} --update true")

    @pytest.mark.parametrize(
        ("option", "value", "state"),
        [
            ("stonith-watchdog-timeout", "10", State.OK),
            ("stonith-watchdog-timeout", "10s", State.OK),
            ("stonith-watchdog-timeout", "-1", State.OK),
            ("fencing-watchdog-timeout", "10s", State.OK),
            ("stonith-watchdog-timeout", "0", State.WRONG),
            ("stonith-watchdog-timeout", "0s", State.WRONG),
        ],
    )
    def test_fencing_by_watchdog(self, option: str, value: str, state: State) -> None:
        """As sbd without disks has it; pcs and crmsh write the timeout with its unit."""
        assert only(fencing.judge, make(options={option: value}), "fencing").state is state

    @pytest.mark.parametrize(
        ("quorum", "policy", "state"),
        [
            (True, "stop", State.OK),
            (True, "ignore", State.WARNING),
            (False, "stop", State.WRONG),
            (None, "stop", State.UNKNOWN),
        ],
    )
    def test_quorum(self, quorum: bool | None, policy: str, state: State) -> None:
        context = make(cluster=Cluster(quorum=quorum), options={"no-quorum-policy": policy})
        assert only(cluster.judge, context, "quorum").state is state

    def test_migration_limit(self) -> None:
        assert only(cluster.judge, make(), "migration-limit").state is State.WARNING
        context = make(cluster=Cluster(migration_limit=2))
        assert only(cluster.judge, context, "migration-limit").state is State.OK

    @pytest.mark.parametrize(
        ("options", "seen"),
        [
            ({}, []),
            ({"shutdown-lock": "false"}, []),
            ({"shutdown-lock": "true"}, ["shutdown-lock is true"]),
            (
                {"shutdown-lock": "1", "shutdown-lock-limit": "5min"},
                ["shutdown-lock is 1, for 300 s at most"],
            ),
        ],
    )
    def test_vms_that_stay_stopped_with_their_node(
        self, options: dict[str, str], seen: list[str]
    ) -> None:
        found = [f for f in cluster.judge(make(options=options)) if f.check == "shutdown-lock"]
        assert [each.seen for each in found] == seen

    def test_maintenance(self) -> None:
        context = make(cluster=Cluster(maintenance=True))
        assert only(cluster.judge, context, "maintenance").state is State.WARNING


class TestDependencies:
    MIGRATES = Prediction((Action(ActionKind.MIGRATE, "web1", "alpha", "bravo"),))
    RESTARTS = Prediction(
        (
            Action(ActionKind.MOVE, "web1", "alpha", "bravo", "ip must be started first"),
            Action(ActionKind.MOVE, "ip", "alpha", "bravo"),
        )
    )

    def test_only_vms_that_depend_on_something_are_asked_about(self) -> None:
        assert dependencies.to_ask(make()) == {}
        assert dependencies.to_ask(make(dependent=["web1"])) == {"web1": ("bravo",)}
        standby = Node("bravo", "2", NodeState.STANDBY)
        context = make(dependent=["web1"], nodes=["alpha", standby, "charlie"])
        assert dependencies.to_ask(context) == {"web1": ("charlie",)}

    def test_one_that_migrates(self) -> None:
        context = make(dependent=["web1"], predictions={"web1": {"bravo": self.MIGRATES}})
        assert only(dependencies.judge, context, "dependencies").state is State.OK

    def test_one_that_would_be_restarted(self) -> None:
        context = make(dependent=["web1"], predictions={"web1": {"bravo": self.RESTARTS}})
        finding = only(dependencies.judge, context, "dependencies")
        assert finding.state is State.WARNING
        assert "bravo" in finding.seen and "together with ip" in finding.seen

    def test_a_scheduler_that_did_not_say(self) -> None:
        finding = only(dependencies.judge, make(dependent=["web1"]), "dependencies")
        assert finding.state is State.UNKNOWN


def test_the_configuration_is_read_with_its_templates_groups_clones_and_defaults() -> None:
    found = parse_configuration(b"""\
<cib admin_epoch="0" epoch="1" num_updates="0"><configuration>
  <crm_config><cluster_property_set id="o">
    <nvpair id="a" name="stonith-enabled" value="true"/></cluster_property_set></crm_config>
  <nodes><node id="1" uname="alpha"><utilization id="u">
    <nvpair id="b" name="hv_memory" value="4096"/></utilization></node></nodes>
  <resources>
    <template id="t" class="ocf" provider="heartbeat" type="VirtualDomain">
      <operations><op id="t-to" name="migrate_to" interval="0" timeout="300s"/></operations>
    </template>
    <group id="g"><primitive id="ip" class="ocf" provider="heartbeat" type="IPaddr2"/>
      <primitive id="web1" template="t"><instance_attributes id="i">
        <nvpair id="c" name="config" value="/vm/web1.xml"/></instance_attributes></primitive>
    </group>
    <clone id="drbd-clone"><meta_attributes id="m">
        <nvpair id="d" name="promoted-max" value="2"/></meta_attributes>
      <primitive id="drbd" class="ocf" provider="linbit" type="drbd"/></clone>
    <primitive id="web2" template="t"/>
    <primitive id="free" template="t"/>
  </resources>
  <constraints><rsc_order id="x" first="drbd-clone" then="web2"/></constraints>
  <op_defaults><meta_attributes id="p"><nvpair id="e" name="on-fail" value="block"/>
  </meta_attributes></op_defaults>
</configuration><status/></cib>""")
    web1 = found.resources["web1"]
    assert web1.is_vm and web1.group == "g" and web1.config == "/vm/web1.xml"
    assert web1.operations["migrate_to"]["timeout"] == "300s"
    assert web1.operations["migrate_to"]["on-fail"] == "block"
    assert found.resources["drbd"].meta["promoted-max"] == "2"
    assert found.resources["drbd"].clone == "drbd-clone"
    assert found.dependent == {"web1", "web2"}
    assert found.node_utilization == {"alpha": {"hv_memory": "4096"}}
    assert [each.id for each in found.of_agent("ocf:linbit:drbd")] == ["drbd"]


def test_an_output_that_failed_is_not_one_that_answered() -> None:
    assert ProbeResult(3).answered and not ProbeResult(3).ok
    assert not ProbeResult().answered
