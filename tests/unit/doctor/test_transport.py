"""Whether each source reaches each target over its VMs' transports, by the messages of libvirt
and OpenSSH."""

from __future__ import annotations

import subprocess

import pytest

from backends.doctor.checks.network.transport import further_probes, judge, probes
from backends.doctor.uris import host_of, memory_host, remote_uri, transport_of
from backends.model.cluster import Cluster, HypervisorState, LibvirtStatus, Migration, Phase
from backends.model.findings import ProbeResult, State
from backends.model.replace import replace
from support.doctor.cases import Text, found, lines, make, resource, vm

FAILED = "error: failed to connect to the hypervisor\n"
REFUSED = ProbeResult(1, "", "bash: line 1: connect: Connection refused\n")
GOOD: dict[str, Text] = {
    **{f"transport qemu+tcp://{n}/system": "libvirt 9.0.0\n" for n in ("alpha", "bravo")},
    **{f"migration port {n}": REFUSED for n in ("alpha", "bravo")},
}


@pytest.mark.parametrize(
    ("parameters", "uri"),
    [
        ({}, "qemu://bravo/system"),
        ({"migration_transport": "tcp"}, "qemu+tcp://bravo/system"),
        ({"migration_transport": "ssh", "migration_user": "mig"}, "qemu+ssh://mig@bravo/system"),
        (
            {"migration_transport": "tcp", "migration_network_suffix": "-mig"},
            "qemu+tcp://bravo-mig/system",
        ),
        (
            {"hypervisor": "qemu://localhost:16000/system", "migration_transport": "tcp"},
            "qemu+tcp://bravo:16000/system",
        ),
        ({"remoteuri": "qemu+tls://%n.lan/system"}, "qemu+tls://bravo.lan/system"),
        ({"migration_user": "No User!", "migration_transport": "ssh"}, "qemu+ssh://bravo/system"),
    ],
)
def test_the_uri_is_the_one_that_the_agent_makes(parameters: dict[str, str], uri: str) -> None:
    assert remote_uri(resource(parameters=parameters), "bravo") == uri


def test_a_suffix_goes_behind_the_first_word_of_a_name() -> None:
    own = resource(parameters={"migration_network_suffix": "-m", "migration_transport": "tcp"})
    assert remote_uri(own, "bravo.example.com") == "qemu+tcp://bravo-m.example.com/system"


def test_alteeve_goes_over_ssh() -> None:
    own = resource(parameters={"name": "srv01"}, agent="ocf:alteeve:server")
    assert transport_of(remote_uri(own, "bravo")) == "ssh"
    assert memory_host(own, "bravo") is None


@pytest.mark.parametrize(
    ("uri", "transport", "host"),
    [
        ("qemu://bravo/system", "tls", "bravo"),
        ("qemu+tls://bravo.lan:16514/system", "tls", "bravo.lan"),
        ("qemu+ssh://root@bravo/system", "ssh", "bravo"),
        ("xen+tcp://[fd00::1]/", "tcp", "[fd00::1]"),
        ("nonsense", "tls", ""),
    ],
)
def test_a_uri_says_its_transport_and_its_host(uri: str, transport: str, host: str) -> None:
    assert (transport_of(uri), host_of(uri)) == (transport, host)


def test_all_reach_all() -> None:
    assert {state for state, _, _ in found(judge, make({"*": GOOD}))} == {State.OK}


@pytest.mark.parametrize(
    ("transport", "stderr", "fix"),
    [
        (
            "tcp",
            "error: unable to connect to server at 'bravo:16509': Connection refused\n",
            "let libvirt listen on bravo",
        ),
        (
            "tcp",
            "error: unable to connect to server at 'bravo:16509': No route to host\n",
            "firewall-cmd --permanent --add-port=16509/tcp",
        ),
        ("tcp", "error: authentication failed: authentication failed\n", "auth_tcp"),
        ("tls", "error: authentication failed: authentication failed\n", "saslpasswd2"),
        ("tls", "error: authentication failed: Failed to verify peer's certificate\n", None),
        ("tls", "error: authentication failed: TLS handshake failed\n", None),
        (
            "ssh",
            "error: Cannot recv data: Host key verification failed.: Connection reset by peer\n",
            "ssh-keyscan -t ed25519 bravo",
        ),
        (
            "ssh",
            "error: Cannot recv data: root@bravo: Permission denied (publickey).: "
            "Connection reset by peer\n",
            "ssh-copy-id",
        ),
        (
            "ssh",
            "error: End of file while reading data: sh: 1: nc: not found: Input/output error\n",
            "apt-get install netcat-openbsd",
        ),
        (
            "tls",
            "error: Cannot read CA certificate '/etc/pki/CA/cacert.pem': No such file\n",
            None,
        ),
    ],
)
def test_what_fails_is_told_with_its_reason_and_fix(
    transport: str, stderr: str, fix: str | None
) -> None:
    own = resource(parameters={"migration_transport": transport})
    names = {n: f"transport qemu+{transport}://{n}/system" for n in ("alpha", "bravo")}
    context = make(
        {
            "*": {**GOOD, names["alpha"]: "libvirt 9\n"},
            "alpha": {names["bravo"]: ProbeResult(1, "", FAILED + stderr)},
        },
        vms=[(vm(), own)],
    )
    wrong = [each for each in judge(context) if each.state is State.WRONG]
    assert [(each.node, each.check, each.concerns) for each in wrong] == [
        ("alpha", transport, ("web1",))
    ]
    assert "failed to connect" not in wrong[0].seen
    advice = "\n".join(lines(wrong[0]))
    assert fix in advice if fix else not advice
    assert "--reload" not in advice


def test_a_libvirt_that_is_down_is_no_fault_of_the_transport() -> None:
    refused = ProbeResult(1, "", FAILED + "error: unable to connect to server at 'bravo:16509'\n")
    context = make({"*": GOOD, "alpha": {"transport qemu+tcp://bravo/system": refused}})
    assert State.WRONG in {state for state, _, _ in found(judge, context)}
    nodes = tuple(
        replace(node, hypervisor=LibvirtStatus(HypervisorState.DOWN))
        if node.name == "bravo"
        else node
        for node in context.cluster.nodes
    )
    context = replace(context, cluster=replace(context.cluster, nodes=nodes))
    assert State.WRONG not in {state for state, _, _ in found(judge, context)}


def test_one_that_hangs_is_unknown() -> None:
    context = make({"*": GOOD, "alpha": {"transport qemu+tcp://bravo/system": ProbeResult()}})
    assert (State.UNKNOWN, "alpha", None) in found(judge, context, "tcp")


@pytest.mark.parametrize(
    ("output", "state"),
    [
        (REFUSED, State.OK),
        (ProbeResult(0), State.OK),
        (ProbeResult(1, "", "bash: line 1: connect: No route to host\n"), State.WRONG),
        (ProbeResult(1, "", "bash: line 1: connect: Connection timed out\n"), State.WRONG),
        (ProbeResult(), State.WRONG),
        (ProbeResult(127, "", "sh: 1: bash: not found\n"), State.UNKNOWN),
        (ProbeResult(1, "", "bash: bravo: Name or service not known\n"), State.UNKNOWN),
    ],
    ids=["closed", "open", "rejected", "dropped", "silence", "no bash", "no such name"],
)
def test_the_ports_for_the_memory(output: ProbeResult, state: State) -> None:
    context = make({"*": GOOD, "alpha": {"migration port bravo": output}})
    assert (state, "alpha", None) in found(judge, context, "migration ports")


def test_ports_are_not_touched_while_something_migrates() -> None:
    cluster = Cluster(migrations=(Migration("web1", "alpha", "bravo", Phase.COPYING),))
    context = make({"*": GOOD}, cluster=cluster)
    assert not [each for each in further_probes(context, "alpha") if "port" in each.name]
    assert found(judge, context, "migration ports") == [
        (State.UNKNOWN, "alpha", None),
        (State.UNKNOWN, "bravo", None),
    ]


def test_only_the_last_port_is_ever_tried() -> None:
    tried = [p.script for p in further_probes(make(), "alpha")]
    assert tried and all("49215" in script and "49152" not in script for script in tried)


OTHER_RANGE = "".join(
    f"/etc/libvirt/qemu.conf:migration_port_{end} = {port}\n"
    for end, port in (("min", 60000), ("max", 60063))
)


@pytest.mark.parametrize(
    ("output", "state", "seen"),
    [
        (REFUSED, State.OK, "60000–60063 of bravo"),
        (ProbeResult(), State.WRONG, "port 60063 of bravo"),
        (None, State.UNKNOWN, "port 60063 of bravo"),
    ],
    ids=["closed", "silence", "not asked"],
)
def test_another_range_of_ports_is_tried_once_it_is_known(
    output: ProbeResult | None, state: State, seen: str
) -> None:
    tried = {} if output is None else {"migration port bravo:60063": output}
    context = make({"*": GOOD, "alpha": tried, "bravo": {"libvirt settings": OTHER_RANGE}})
    asked = list(further_probes(context, "alpha"))
    assert [each.name for each in asked] == ["migration port bravo:60063"]
    assert "/60063" in asked[0].script
    assert [each.name for each in further_probes(context, "bravo")] == ["migration port alpha"]
    finding = next(f for f in judge(context) if f.check == "migration ports" and f.node == "alpha")
    assert finding.state is state and seen in finding.seen
    if state is State.WRONG:
        assert "ufw allow 60000:60063/tcp" in lines(finding)


def test_the_ports_of_migration_host_are_tried() -> None:
    settings = '/etc/libvirt/qemu.conf:migration_host = "10.9.0.2"\n'
    context = make({"*": GOOD, "bravo": {"libvirt settings": settings}})
    assert [each.name for each in further_probes(context, "alpha")] == ["migration port 10.9.0.2"]


@pytest.mark.parametrize(
    ("closed", "state"), [("office.example", State.WRONG), ("bravo", State.OK)]
)
def test_ports_are_tried_at_the_host_name_and_not_at_the_name_of_the_node(closed, state):
    tried = {"migration port office.example": REFUSED, f"migration port {closed}": ProbeResult()}
    context = make({"*": GOOD, "alpha": tried, "bravo": {"hostname": "office.example\n"}})
    asked = [each.name for each in (*probes(context, "alpha"), *further_probes(context, "alpha"))]
    assert asked == ["transport qemu+tcp://bravo/system", "migration port office.example"]
    finding = next(f for f in judge(context) if f.check == "migration ports" and f.node == "alpha")
    assert finding.state is state and "of office.example" in finding.seen
    assert any('migration_host = "bravo"' in line for line in lines(finding)) is (
        state is State.WRONG
    )


def test_a_closed_port_is_no_firewall() -> None:
    """On this machine nobody waits on the last port, and the kernel itself refuses."""
    own = resource(parameters={"migration_transport": "tcp", "migrateuri": "tcp://127.0.0.1"})
    (probe,) = further_probes(make(vms=[(vm(), own)]), "alpha")
    answer = subprocess.run(["sh", "-c", probe.script], capture_output=True, text=True, check=False)
    assert answer.returncode == 1
    assert "refused" in answer.stderr and "firewall" not in answer.stderr


def test_with_a_suffix_the_agent_itself_picks_the_port() -> None:
    own = resource(parameters={"migration_transport": "tcp", "migration_network_suffix": "-mig"})
    context = make({"*": {"libvirt settings": OTHER_RANGE}}, vms=[(vm(), own)])
    assert [each.name for each in further_probes(context, "alpha")] == ["migration port bravo-mig"]


@pytest.mark.parametrize(
    ("parameters", "host", "tried"),
    [
        ({"migrateuri": "tcp://%n-mig"}, "bravo-mig", True),
        ({"migrateuri": "tcp://%n-mig:49200"}, "bravo-mig", False),
        ({"migrate_options": "--persistent --migrateuri=tcp://%n.mig"}, "bravo.mig", True),
        ({"migrateport": "49200"}, "bravo", True),
        ({"migrateport": "49200", "migration_network_suffix": "-m"}, "bravo-m", False),
        ({"migrateuri": "tcp://%n", "migration_network_suffix": "-m"}, "bravo-m", True),
    ],
)
def test_the_memory_goes_where_the_agent_sends_it(
    parameters: dict[str, str], host: str, tried: bool
) -> None:
    own = resource(parameters={"migration_transport": "tcp", **parameters})
    assert memory_host(own, "bravo") == host
    context = make(vms=[(vm(), own)])
    named = [each.name for each in further_probes(context, "alpha")]
    assert named == ([f"migration port {host}"] if tried else [])


def test_a_key_goes_to_the_user_who_logs_in() -> None:
    own = resource(parameters={"migration_transport": "ssh", "migration_user": "mig"})
    denied = ProbeResult(1, "", f"{FAILED}error: mig@bravo: Permission denied (publickey).\n")
    context = make({"alpha": {"transport qemu+ssh://mig@bravo/system": denied}}, vms=[(vm(), own)])
    finding = next(each for each in judge(context) if each.state is State.WRONG)
    assert any(line.endswith("mig@bravo") for line in lines(finding))


def test_a_tunnelled_migration_needs_no_port() -> None:
    own = resource(
        parameters={"migration_transport": "ssh", "migrate_options": "--p2p --tunnelled"}
    )
    context = make({"*": GOOD}, vms=[(vm(), own)])
    assert not [each for each in further_probes(context, "alpha") if "port" in each.name]


def test_each_uri_is_asked_once_however_many_vms_take_it() -> None:
    vms = [(replace(vm(), id=f"vm{n}"), resource(f"vm{n}")) for n in range(30)]
    context = make(vms=vms)
    names = [probe.name for probe in (*probes(context, "alpha"), *further_probes(context, "alpha"))]
    assert sorted(names) == ["migration port bravo", "transport qemu+tcp://bravo/system"]


BANNER = "Example Inc: access is refused without a certificate.\n\nNur befugte Benutzer.\n"
DENIED = "root@bravo: Permission denied (publickey)."


def judge_ssh(said, settings="", user="root", **on_alpha):
    own = resource(parameters={"migration_transport": "ssh", "migration_user": user})
    error = f"{FAILED}error: Cannot recv data: {said}{said and ': '}Connection reset by peer\n"
    on_alpha[f"transport qemu+ssh://{user}@bravo/system"] = ProbeResult(1, "", error)
    on_bravo = {f"sshd settings {user}@alpha": f"{settings}\nclient 10.0.0.1\ngroups {user}\n"}
    context = make({"*": GOOD, "alpha": on_alpha, "bravo": on_bravo}, vms=[(vm(), own)])
    (finding,) = [each for each in judge(context) if each.state is State.WRONG]
    return finding.seen, "\n".join(lines(finding))


@pytest.mark.parametrize(
    "setting",
    [
        "PermitRootLogin no",
        "PermitRootLogin forced-commands-only",
        "PubkeyAuthentication no",
        "AuthenticationMethods publickey,password",
        "AllowUsers ops",
        "AllowGroups wheel",
        "DenyUsers r*",
        "DenyGroups root",
    ],
)
def test_the_setting_of_sshd_is_named_instead_of_its_banner(setting):
    seen, advice = judge_ssh(BANNER + DENIED, setting.lower())
    assert setting in seen and DENIED in seen and "Example" not in seen
    assert "migration_user" in advice and "ssh-copy-id" not in advice
    assert "systemctl reload ssh\n" in advice, "Ubuntu 24.04 has no unit named sshd"


@pytest.mark.parametrize(
    ("user", "setting"),
    [
        ("mig", "permitrootlogin no"),
        ("root", "permitrootlogin without-password\nauthenticationmethods any"),
        ("root", "allowusers ops\nallowusers root@10.0.0.0/24"),
        ("root", "denyusers root@10.9.9.9"),
    ],
)
def test_a_setting_that_admits_the_user_is_not_blamed(user, setting):
    seen, advice = judge_ssh(DENIED, setting, user)
    assert "sshd on" not in seen and "ssh-copy-id" in advice


@pytest.mark.parametrize(
    ("said", "fix"),
    [
        (BANNER + "Connection closed by 10.0.0.2 port 22", None),
        ("ssh: connect to host bravo port 22: No route to host", "--add-port=22/tcp"),
        ("ssh: connect to host bravo port 22: Connection refused", "let sshd listen"),
        (BANNER + "virt-ssh-helper: cannot connect: Permission denied", "usermod -aG libvirt mig"),
    ],
)
def test_the_advice_follows_the_last_line_of_ssh(said, fix):
    advice = judge_ssh(said, user="mig")[1]
    assert fix in advice if fix else not advice


def test_ssh_itself_is_quoted_where_libvirt_has_dropped_its_message():
    login = {"ssh login qemu+ssh://root@bravo/system": ProbeResult(255, "", DENIED)}
    assert DENIED in judge_ssh("", **login)[0]
