"""The probes for pools work with the real virsh, here on libvirt's test driver."""

import subprocess

from backends.doctor.checks.storage import disks, volumes
from backends.model.findings import ProbeResult
from support.storage.cases import context

NAMES = ("web", "web 2", "it's;$(x)", "wéb")


def test_volumes_with_any_name_are_resolved(tmp_path):
    listed = "".join(
        f"<volume><name>{name}</name><capacity>1</capacity>"
        f"<target><path>/real/{name}</path></target></volume>"
        for name in NAMES
    )
    host = tmp_path / "host.xml"
    host.write_text(
        "<node><pool type='dir'><name>my vms</name>"
        f"<target><path>/srv</path></target>{listed}</pool></node>"
    )
    devices = [
        f'<disk type="volume"><source pool="my vms" volume="{name}"/></disk>'
        for name in (*NAMES, "unlisted")
    ]
    answers = {}
    for probe in volumes.probes(context({}, *devices), "alpha"):
        script = "export LC_ALL=C\n" + probe.script.replace("qemu:///system", f"test://{host}")
        done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True)
        answers[probe.name] = ProbeResult(0, done.stdout)
    paths = [each.path for each in disks.known_disks(context({"alpha": answers}, *devices))["web"]]
    assert paths == [*(f"/real/{name}" for name in NAMES), "/srv/unlisted"]
