"""The doctor advises an order exactly if the scheduler would migrate a VM ahead of its storage."""

import os
import shlex
import subprocess

import pytest
from lxml import etree

from backends.doctor.checks.storage import constraints as check
from backends.doctor.resources import parse_configuration
from backends.model.cluster_shell import ClusterShell, in_shell
from backends.model.findings import Code
from support.pacemaker.cibs import cib, history, nvpairs, vm

pytestmark = pytest.mark.usefixtures("tools")


def service(name):
    return f'<primitive id="{name}" class="ocf" provider="pacemaker" type="Stateful"/>'


def clone(name, **meta):
    options = nvpairs("meta_attributes", f"{name}-clone", {"interleave": "true", **meta})
    return f'<clone id="{name}-clone">{service(name)}{options}</clone>'


def group(*members):
    return f'<group id="g">{"".join(members)}</group>'


def order(first, then, more=""):
    return f'<rsc_order id="{first}-{then}" first="{first}" then="{then}" {more}/>'


WEB, DB = (vm(name, {"allow-migrate": "true"}) for name in ("web", "db"))
FS, IP = clone("fs"), service("ip")
PRIMARIES = clone("fs", promotable="true", **{"promoted-max": "2"})
PROMOTE = 'first-action="promote" then-action="start"'
GROUP, OF_GROUP = group(WEB, IP), order("fs-clone", "g")
SET = (
    '<rsc_order id="o"><resource_set id="s"><resource_ref id="fs-clone"/>'
    '<resource_ref id="{}"/></resource_set></rsc_order>'
)
TAGS = """<tags><tag id="guests"><obj_ref id="web"/></tag>
<tag id="groups"><obj_ref id="g"/></tag></tags>"""
EARLY = {
    "group": (FS + GROUP, OF_GROUP),
    "group in a set": (FS + GROUP, SET.format("g")),
    "group in a tag": (FS + GROUP, order("fs-clone", "groups")),
    "group behind a later clone": (
        FS + clone("virt") + GROUP,
        order("fs-clone", "virt-clone") + order("virt-clone", "g"),
    ),
    "own order for another clone": (
        FS + clone("virt") + GROUP,
        OF_GROUP + order("virt-clone", "web"),
    ),
    "second VM": (FS + group(DB, WEB), OF_GROUP),
    "behind a VM that stays": (FS + DB + GROUP, order("fs-clone", "db") + order("db", "web")),
    "promotion": (PRIMARIES + GROUP, order("fs-clone", "g", PROMOTE)),
}
IN_TIME = {
    "own order": (FS + GROUP, order("fs-clone", "web")),
    "optional": (FS + GROUP, OF_GROUP + order("fs-clone", "web", 'kind="Optional"')),
    "set": (FS + GROUP, SET.format("web")),
    "tag": (FS + GROUP, order("fs-clone", "guests")),
    "behind a later clone": (
        FS + clone("virt") + GROUP,
        order("fs-clone", "virt-clone") + order("virt-clone", "web"),
    ),
    "behind a VM that waits": (FS + group(DB, WEB), OF_GROUP + order("fs-clone", "db")),
    "restarted behind its address": (FS + group(IP, WEB), OF_GROUP),
    "no live migration": (FS + group(vm("web"), IP), OF_GROUP),
}


def run(file, line):
    script = f'pcs() {{ command pcs -f "$CIB_file" "$@"; }}; {line}'
    environment = {**os.environ, "CIB_file": str(file), "HOME": str(file.parent)}
    options = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True}
    done = subprocess.run(("sh", "-ec", script), env=environment, cwd=file.parent, **options)
    assert done.returncode == 0, done.stdout + done.stderr


def settle(folder, resources, orders):
    """Write the CIB of a cluster in which web has left its home, which is in standby."""
    role = 'with-rsc-role="Promoted"' if PRIMARIES in resources else ""
    placed = (
        f'<rsc_colocation id="c" rsc="g" with-rsc="fs-clone" score="INFINITY" {role}/>'
        '<rsc_location id="home" rsc="g" node="alpha" score="200"/>'
    )
    if role:
        placed += (
            '<rsc_location id="p" rsc="fs-clone"><rule id="r" role="Promoted" score="10">'
            '<expression id="e" attribute="#uname" operation="defined"/></rule></rsc_location>'
        )
    data = cib(
        resources,
        constraints=orders + placed,
        nodes=("alpha", "bravo"),
        standby=["alpha"],
        status=history(1, "alpha") + history(2, "bravo"),
    )
    file = folder / "cib.xml"
    file.write_bytes(data.replace(b"</configuration>", f"{TAGS}</configuration>".encode()))
    run(file, "crm_simulate -x cib.xml -S -O next.xml; mv next.xml cib.xml")
    return file


def migrates_early(file):
    """Whether, at the end of the standby, web's migration does not wait for its storage."""
    back = file.read_text().replace('name="standby" value="on"', 'name="standby" value="off"')
    file.with_name("back.xml").write_text(back)
    run(file, "crm_simulate -x back.xml -R -G graph.xml")
    inputs = {}
    for synapse in etree.parse(file.with_name("graph.xml")).iter("synapse"):
        [key] = synapse.xpath("action_set/*/@operation_key")
        inputs.setdefault(key, set()).update(synapse.xpath("inputs/*/*/@operation_key"))
    if "web_migrate_to_0" not in inputs:
        return False
    awaited, pending = set(), {"web_migrate_to_0"}
    while pending:
        awaited |= pending
        pending = {each for key in pending for each in inputs.get(key, ())} - awaited
    return ("fs-clone_promoted_0" if "promotable" in back else "fs-clone_running_0") not in awaited


def advise(file):
    configuration = parse_configuration(file.read_bytes())
    found = check._of_need(configuration, *map(configuration.resources.get, ("web", "fs")))
    return [each.fixes[0].lines[0] for each in found if each.code is Code.ORDER]


@pytest.mark.parametrize("case", EARLY)
def test_the_advised_order_makes_the_migration_wait(tmp_path, case):
    file = settle(tmp_path, *EARLY[case])
    assert migrates_early(file)
    [advice] = advise(file)
    run(file, advice)
    assert not migrates_early(file) and not advise(file)


@pytest.mark.lab  # pcs and crmsh are installed with the lab's packages.
@pytest.mark.parametrize("shell", ClusterShell)
def test_the_advice_works_with_pcs_and_crm_and_stops_nothing(tmp_path, shell):
    file = settle(tmp_path, *EARLY["group"])
    advice = in_shell(*advise(file), shell)
    assert shlex.split(advice)[0] == shell
    run(file, f"{advice}; crm_simulate -x cib.xml -R -G now.xml")
    assert "_stop_0" not in (tmp_path / "now.xml").read_text()
    assert not migrates_early(file) and not advise(file)


@pytest.mark.parametrize("case", IN_TIME)
def test_no_order_is_advised_for_a_vm_that_waits(tmp_path, case):
    file = settle(tmp_path, *IN_TIME[case])
    assert not migrates_early(file) and not advise(file)
