"""Config files are read as this machine's libvirt reads them."""

import subprocess

import pytest

from backends.doctor.checks.guest import next_start, stored, syntax
from backends.doctor.probes import migratable_probe
from backends.domain.model import Domain
from backends.domain.parser import parse_domain
from support.doctor.cases import make

XML = """\
<?xml version="1.0" encoding="UTF-8"?>
<domain type="kvm">
  <name>web</name><memory unit="MiB">128</memory><os><type>hvm</type></os>
  <devices>
    <disk><source file="/vm/büro.img"/><target dev="vda" bus="virtio"/></disk>
  </devices>
</domain>
"""
AS_LATIN_1 = XML.replace("UTF-8", "ISO-8859-1")


def run(script):
    return subprocess.run(["sh", "-c", script], capture_output=True, errors="replace", check=True)


def find_rejection(folder, content):
    path = folder / "o'neil; a.xml"
    path.write_bytes(content)
    done = run(syntax.probe([str(path)]).script)
    assert syntax.END in done.stdout
    return syntax.parse_rejections(done.stderr).get(str(path))


@pytest.mark.parametrize(
    "xml",
    [
        f"\N{BOM}{XML}",
        XML.replace("\n", "\r\n"),
        AS_LATIN_1,
        XML.replace("<devices>", "<undeclared:prefix/><devices>"),
        XML.replace("web", "test"),
        XML.replace("<devices>", "<devices><redirdev bus='usb' type='spicevmc'/>"),
    ],
    ids=["BOM", "CRLF", "wrong declaration", "prefix", "the test driver's name", "implied USB"],
)
def test_what_libvirt_accepts_is_read(tmp_path, xml):
    assert find_rejection(tmp_path, xml.encode()) is None
    assert parse_domain(xml).drives[0].path == "/vm/büro.img"


@pytest.mark.parametrize(
    ("content", "error"),
    [
        (XML.encode("latin-1"), "line 5"),
        (f"\n{XML}".encode(), "line 2"),
        (XML.replace("virtio", "virtoi").encode(), "virtoi"),
        (XML.replace("MiB", "megs").encode(), "megs"),
        (b"", "empty"),
    ],
    ids=["Latin-1", "empty first line", "bus", "unit", "empty"],
)
def test_what_libvirt_rejects_is_reported_in_its_words(tmp_path, content, error):
    assert error in find_rejection(tmp_path, content)


def test_a_name_with_an_apostrophe_reaches_virsh_as_one_word():
    probe = migratable_probe([Domain("o'neil;version"), Domain("test")])
    done = run(probe.script.replace("qemu:///system", "test:///default"))
    assert "'o'neil;version'" in done.stderr
    assert "Using library" not in done.stdout


def test_a_node_lacks_only_what_it_does_not_have():
    devices = """
      <disk><source file='/dev/null'/></disk>
      <disk><source file='/no/optional.iso' startupPolicy='optional'/></disk>
      <disk type='volume'><source pool='default-pool' volume='none'/></disk>
      <interface type='bridge'><source bridge='lo'/></interface>
      <interface type='bridge'><source bridge='no-bridge'/></interface>
      <interface type='network'><source network='default'/></interface>
      <interface type='network'><source network="o'neil; a"/></interface>
    </devices>"""
    (reading,) = stored.file_probes(["/vm/web1.xml"])
    content = f"\n#file /vm/web1.xml\n{XML.replace('</devices>', devices)}"
    (probe,) = next_start.lack_probes(make({"alpha": {reading.name: content}}), "alpha")
    script = probe.script.replace("qemu:///system", "test:///default")
    in_german = 'virsh() { command virsh "$@" 2>&1 | sed "s/not found/nicht gefunden/"; }\n'
    assert run(in_german + script).stdout == run(script).stdout
    assert run(script).stdout.splitlines() == [
        "file /vm/büro.img",
        "link no-bridge",
        "network o'neil; a",
        "volume default-pool/none",
    ]


@pytest.mark.parametrize(
    ("answer", "is_lacking"),
    [
        ("error: invalid argument: the machine 'pc' is not supported by emulator '/bin/sh'", True),
        ("error: Ungültiges Argument: Maschine »pc« wird von »/bin/sh« nicht unterstützt", True),
        ("error: failed to connect to the hypervisor", False),
        ("<path>/bin/sh</path><machine>pc</machine>", False),
    ],
)
def test_a_missing_machine_type_is_seen_in_any_language(answer, is_lacking):
    xml = XML.replace("<type>", "<type machine='pc'>")
    xml = xml.replace("</devices>", "<emulator>/bin/sh</emulator></devices>")
    (reading,) = stored.file_probes(["/vm/web1.xml"])
    context = make({"alpha": {reading.name: f"\n#file /vm/web1.xml\n{xml}"}})
    (probe,) = next_start.lack_probes(context, "alpha")
    done = run(f'virsh() {{ echo "{answer}"; }}\n{probe.script}')
    assert ("machine pc /bin/sh" in done.stdout.splitlines()) is is_lacking
