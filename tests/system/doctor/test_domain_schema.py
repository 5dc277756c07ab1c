"""The table of elements and the probe for capabilities fit the installed libvirt."""

import subprocess

import pytest

from backends.doctor.checks.guest import hypervisor
from backends.domain.elements import TABLE
from lab import releases
from support.doctor.cases import make
from support.doctor.domain_schema import list_elements


@pytest.mark.lab
@pytest.mark.short
def test_every_element_of_the_installed_schema_has_a_row():
    (release,) = releases.of_nodes(None, 1)
    elements = list_elements(releases.prepare((release,))[release].directory)
    assert {"cpu", "os/nvram", "devices/tpm", "devices/interface type='bridge'"} <= elements
    assert not elements - TABLE.keys(), "backends/domain/elements.py has no row for these"


@pytest.mark.lab
def test_virsh_accepts_the_options_of_domcapabilities():
    xml = (
        "<domain type='test'><name>web1</name><os><type arch='i686' machine='pc'/></os>"
        "<devices><emulator>/usr/bin/test-hv</emulator><graphics type='spice'/></devices></domain>"
    )
    (probe,) = hypervisor.further_probes(make({"alpha": {"domains": xml}}), "bravo")
    script = "LC_ALL=C " + probe.script.replace("qemu:///system", "test:///default")
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True)
    # The test driver of an older libvirt gets the call, but has no answer to it.
    assert "<domainCapabilities>" in done.stdout or "GetDomainCapabilities" in done.stderr
