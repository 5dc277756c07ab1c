"""How a VM's settings can be changed, according to the CIB."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest
from lxml import etree

from backends.model.commands import op_commands
from backends.pacemaker.cib.edits import apply_commands
from backends.pacemaker.cib.parser import parse_cib
from backends.pacemaker.config.resolver import ResolvedConfig
from support.pacemaker.cibs import cib, vm

HALVES = ("migrate_to", "migrate_from")
OF_TEMPLATE = "".join(
    f'<op id="lent-{name}" name="{name}" interval="0s" timeout="180s" record-pending="true"/>'
    for name in HALVES
)
TEMPLATE = (
    '<template id="lent" class="ocf" provider="heartbeat" type="VirtualDomain">'
    f"<operations>{OF_TEMPLATE}</operations></template>"
)
LENT = '<primitive id="vm1" template="lent"/>'
SHARED = LENT.replace("/>", '><operations id-ref="lent-operations"/></primitive>')
OWN = vm("vm1", operations='<op id="mine" name="migrate_to" interval="0s" timeout="300s"/>')
UNDER_DEFAULTS = '<op_defaults><meta_attributes id="d"><nvpair id="d-t" name="timeout" '


def settings(text: bytes) -> object:
    return parse_cib(text).vms[0].settings


@pytest.mark.usefixtures("tools")
@pytest.mark.parametrize(
    ("resources", "timeouts"),
    [(TEMPLATE + LENT, (180, 180)), (OWN, (300, 20)), (vm("vm1"), (20, 20))],
    ids=["template", "half", "none"],
)
def test_protection_keeps_the_other_operation_options(
    tmp_path: Path, resources: str, timeouts: tuple[int, int]
) -> None:
    """An operation of its own takes the place of its template's as a whole: a timeout that fell to
    the default of 20 s would end the next migration, and with it the guest."""
    text, file = cib(resources), tmp_path / "cib.xml"
    own = parse_cib(text).vms[0].settings
    assert own.migrate_to is not None and own.migrate_from is not None
    command = op_commands.block_failed_migrations("vm1", [own.migrate_to, own.migrate_from])
    file.write_bytes(text)
    environment = {**os.environ, "CIB_file": str(file)}
    subprocess.run(command.argv, env=environment, check=True, capture_output=True)
    root = etree.fromstring(text)
    apply_commands(root, [command])
    for changed in (file.read_bytes(), etree.tostring(root)):
        known = parse_cib(changed).vms[0]
        assert (known.migrate_to_timeout_s, known.migrate_from_timeout_s) == timeouts
        primitive = next(ResolvedConfig(etree.fromstring(changed)).primitives())
        assert {primitive.operation(half).get("on-fail") for half in HALVES} == {"block"}


def test_operations_that_are_shared_by_a_reference_are_left_alone() -> None:
    lent = TEMPLATE.replace("<operations>", '<operations id="lent-operations">')
    own = parse_cib(cib(lent + SHARED)).vms[0].settings
    assert (own.migrate_to, own.migrate_from) == (None, None)


def test_maintenance_that_a_command_cannot_set_is_known_before() -> None:
    twice = "".join(
        f'<meta_attributes id="m{n}"><nvpair id="m{n}-m" name="maintenance" value="false"/>'
        "</meta_attributes>"
        for n in (1, 2)
    )
    found = [
        parse_cib(cib(resources)).vms[0].settings.maintenance_in_the_way
        for resources in (
            vm("vm1", {"maintenance": "false"}),
            vm("vm1").replace("<operations>", f"{twice}<operations>"),
        )
    ]
    assert found == [(), ("m1-m", "m2-m")]


@pytest.mark.parametrize(
    ("constraints", "unprobed"),
    [
        (f'<rsc_location id="l" rsc="vm1" node="bravo" score="0" {mode}/>', nodes)
        for mode, nodes in {
            'resource-discovery="never"': ("bravo",),
            'resource-discovery="exclusive"': ("alpha", "charlie"),
            'resource-discovery="always"': (),
            "": (),
        }.items()
    ],
)
def test_unprobed_nodes_are_read_from_constraints(
    constraints: str, unprobed: tuple[str, ...]
) -> None:
    assert parse_cib(cib(vm("vm1"), constraints=constraints)).unprobed.get("vm1", ()) == unprobed


@pytest.mark.parametrize(("said", "probes"), [("false", False), ("true", True), (None, True)])
def test_whether_pacemaker_looks_at_all(said: str | None, probes: bool) -> None:
    text = cib(vm("vm1"))
    if said is not None:
        option = f'<nvpair id="p" name="enable-startup-probes" value="{said}"/></cluster_'
        text = text.replace(b"</cluster_", option.encode(), 1)
    assert parse_cib(text).startup_probes is probes
