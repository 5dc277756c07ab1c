"""What ties a domain's XML to its host stops a move beforehand."""

from __future__ import annotations

import subprocess

import pytest

from backends.doctor.checks.guest import bindings
from backends.doctor.examine import judge, probes_by_node
from backends.doctor.probes import MIGRATABLE
from backends.model.findings import Code, ProbeResult, State
from support.doctor.cases import make, resource, vm

ADDRESSES, SOCKETS = bindings.ADDRESSES.name, "listening sockets"
HOSTS = {
    "alpha": {
        ADDRESSES: "2: eth0    inet 192.0.2.1/24\n2: eth0    inet6 2001:db8::1/64\n",
        SOCKETS: "",
    },
    "bravo": {ADDRESSES: "2: eth0    inet 192.0.2.12/24 scope global eth0\n", SOCKETS: ""},
}


def console(address="0.0.0.0", port=5910, autoport="yes", kind="address"):
    listen = f"<listen type='{kind}' address='{address}'/>"
    return f"<graphics type='vnc' port='{port}' autoport='{autoport}'>{listen}</graphics>"


def cluster(devices, *, alpha=None, bravo=None, more="", options=""):
    xml = f"<domain><name>web1</name>{more}<devices>{devices}</devices></domain>"
    outputs = {
        "alpha": {**HOSTS["alpha"], "domains": xml, MIGRATABLE: xml, **(alpha or {})},
        "bravo": {**HOSTS["bravo"], **(bravo or {})},
    }
    return make(outputs, vms=[(vm(), resource(parameters={"migrate_options": options}))])


def stopping(context):
    findings = judge(context, [bindings.CHECK]).harmful.findings
    return [each.code for each in findings if each.affects("web1", "alpha", "bravo")]


@pytest.mark.parametrize(
    ("device", "stops"),
    [
        (console("192.0.2.1"), True),
        (console("2001:db8::1"), True),
        ("<serial type='tcp'><source mode='bind' host='192.0.2.1' service='7'/></serial>", True),
        ("<serial type='tcp'><source mode='connect' host='192.0.2.1'/></serial>", False),
        (console("192.0.2.1", kind="network"), False),
        (console("192.0.2.12"), False),
        (console("127.0.0.1"), False),
        (console(), False),
    ],
)
def test_an_address_has_to_be_one_of_the_target(device, stops):
    assert stopping(cluster(device)) == [Code.ADDRESS_MISSING] * stops


def test_an_address_from_qemu_conf_and_the_password_stay_on_the_source(tmp_path):
    sent = "<graphics type='vnc' passwd='hunter2'><listen type='address'/></graphics>"
    (tmp_path / "virsh").write_text(
        f'#!/bin/sh\n[ "$4" = "dumpxml --migratable --domain web1" ] &&\n'
        f'echo "<domain><name>web1</name><devices>{sent}</devices></domain>"'
    )
    (tmp_path / "virsh").chmod(0o755)
    *_, probe = bindings.further_probes(cluster(console("192.0.2.1")), "alpha")
    env = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    answer = subprocess.check_output(["sh", "-c", probe.script], env=env, text=True)
    assert "hunter2" not in answer
    assert not list(bindings.judge(cluster(console("192.0.2.1"), alpha={probe.name: answer})))


@pytest.mark.parametrize(
    "context",
    [
        cluster(console("192.0.2.1"), options="--xml /etc/vm/web1.xml"),
        cluster(console("192.0.2.1"), bravo={ADDRESSES: ProbeResult(127)}),
        cluster(console(autoport="no"), bravo={SOCKETS: ProbeResult()}),
        cluster(console("192.0.2.1"), alpha={MIGRATABLE: ProbeResult()}),
    ],
    ids=["another XML", "no ip", "late", "no migratable XML"],
)
def test_what_cannot_be_judged_is_unknown(context):
    assert [each.state for each in bindings.judge(context)] == [State.UNKNOWN]


@pytest.mark.parametrize(
    ("device", "taken", "stops"),
    [
        (console(autoport="no"), "0.0.0.0:5910", True),
        (console(autoport="no"), "127.0.0.1:5910", True),
        (console("127.0.0.1", autoport="no"), "[::]:5910", True),
        (console("127.0.0.1", autoport="no"), "192.0.2.12:5910", False),
        (console(autoport="no"), "0.0.0.0:5911", False),
        (console(), "0.0.0.0:5910", False),
    ],
)
def test_a_fixed_port_has_to_be_free(device, taken, stops):
    context = cluster(device, bravo={SOCKETS: f"LISTEN 0 1 {taken} *:*\n"})
    assert stopping(context) == [Code.PORT_TAKEN] * stops
    assert len(list(bindings.CHECK.before_move.judge(context))) == stops


@pytest.mark.parametrize(
    "device",
    [
        "<serial type='dev'><source path='{}'/></serial>",
        "<serial type='file'><source path='{}/web1.log'/></serial>",
        "<serial type='pty'><source path='/dev/pts/9'/><log file='{}/web1.log'/></serial>",
        "<interface type='vhostuser'><source type='unix' path='{}' mode='client'/></interface>",
        "<rng><backend model='random'>{}</backend></rng>",
        "<filesystem><source dir='{}'/></filesystem>",
    ],
)
def test_the_path_of_a_device_has_to_be_there(device, tmp_path):
    (path := tmp_path / "a $(b)").mkdir()
    device = device.format(path)
    [probe] = probes_by_node(cluster(device), [bindings.CHECK], further=True)["bravo"]

    def answer():
        return {probe.name: subprocess.check_output(["sh", "-c", probe.script], text=True)}

    there = answer()
    path.rmdir()
    assert stopping(cluster(device, alpha=there, bravo=there)) == []
    assert stopping(cluster(device, alpha=there, bravo=answer())) == [Code.DEVICE_MISSING]


@pytest.mark.parametrize(
    ("tuning", "stops"),
    [
        ("<cputune><vcpupin vcpu='0' cpuset='0-2'/></cputune>", True),
        ("<cputune><vcpupin vcpu='0' cpuset='0-2,^2'/></cputune>", False),
        ("<numatune><memory mode='strict' nodeset='1'/></numatune>", True),
        ("<numatune><memory mode='strict' nodeset='0'/></numatune>", False),
    ],
)
def test_pinned_cpus_and_numa_nodes_have_to_exist(tuning, stops):
    cells = "<cells><cell id='0'><cpus><cpu id='0'/><cpu id='1'/></cpus></cell></cells>"
    host = f"<capabilities><host><topology>{cells}</topology></host></capabilities>"
    context = cluster("", more=tuning, bravo={"capabilities": host})
    assert stopping(context) == [Code.DEVICE_MISSING] * stops
