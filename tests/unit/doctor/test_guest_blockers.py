"""Guests that cannot be migrated, recognized by their live XML."""

from __future__ import annotations

import pytest

from backends.doctor.checks.guest import blockers
from backends.domain.parser import parse_domain
from backends.model.findings import State
from backends.model.impact import Effect
from support.doctor.cases import make

INVTSC = "<cpu mode='host-passthrough'><feature policy='{}' name='invtsc'/></cpu>"
CLOCK = "<clock offset='utc'><timer name='tsc' frequency='2400000000' mode='native'/></clock>"
REENLIGHTENED = "<features><hyperv mode='custom'><reenlightenment state='on'/></hyperv></features>"
NESTED = "<cpu mode='{}'><feature policy='{}' name='vmx'/></cpu>"


def domain(inside: str) -> str:
    return f"<domain type='kvm' id='1'>\n  <name>web1</name>\n  {inside}\n</domain>\n\n"


@pytest.mark.parametrize(
    ("check", "inside"),
    [
        ("cpu", INVTSC.format("require")),
        ("cpu", "<cpu mode='host-passthrough' check='none' migratable='off'/>"),
        ("cpu", "<features><hyperv mode='passthrough'/></features>"),
        ("encryption", "<launchSecurity type='sev'><cbitpos>47</cbitpos></launchSecurity>"),
        ("tpm", "<devices><tpm model='tpm-tis'><backend type='passthrough'/></tpm></devices>"),
        ("transient disk", "<devices><disk><transient/><target dev='vdb'/></disk></devices>"),
        ("disk format", "<devices><disk><driver name='qemu' type='vmdk'/></disk></devices>"),
        (
            "disk format",
            "<devices><disk><driver type='qcow2'/><source file='/a'/><backingStore type='file'>"
            "<format type='vmdk'/><source file='/b'/></backingStore></disk></devices>",
        ),
        (
            "3D acceleration",
            "<devices><video><model type='virtio'><acceleration accel3d='yes'/></model></video>"
            "</devices>",
        ),
        ("sound card", "<devices><sound model='usb'/></devices>"),
        ("shared memory", "<devices><shmem name='my0' role='peer'/></devices>"),
    ],
)
def test_it_cannot_leave(check: str, inside: str) -> None:
    (finding,) = blockers.judge(make({"alpha": {"domains": domain(inside)}}))
    assert (finding.check, finding.state, finding.vm) == (check, State.WRONG, "web1")
    assert finding.effect is Effect.SENDING_FAILS


@pytest.mark.parametrize(
    "inside",
    [
        "",
        CLOCK + INVTSC.format("require"),
        CLOCK + "<cpu mode='host-passthrough' migratable='off'/>",
        INVTSC.format("disable"),
        INVTSC.format("disable").replace("<cpu ", "<cpu migratable='off' "),
        REENLIGHTENED + NESTED.format("custom", "disable"),
        REENLIGHTENED + NESTED.format("host-passthrough", "disable"),
        REENLIGHTENED + NESTED.format("custom", "require") + CLOCK,
        "<cpu mode='host-passthrough' check='none' migratable='on'/>",
        "<devices><tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm></devices>",
        "<devices><shmem name='my0' role='master'/></devices>",
    ],
)
def test_it_can_leave(inside: str) -> None:
    assert parse_domain(domain(inside)).blockers == ()


@pytest.mark.parametrize(
    "cpu", ["<cpu mode='host-passthrough'/>", NESTED.format("custom", "require")]
)
def test_reenlightenment_without_a_frequency_depends_on_the_guest(cpu: str) -> None:
    (finding,) = blockers.judge(make({"alpha": {"domains": domain(REENLIGHTENED + cpu)}}))
    assert finding.state is State.UNKNOWN and "reenlightenment" in finding.seen


@pytest.mark.parametrize(("release", "state"), [(9, State.WRONG), (11, State.UNKNOWN)])
def test_virtiofs_is_a_matter_of_the_release(release: int, state: State) -> None:
    inside = (
        "<devices><filesystem type='mount'><driver type='virtiofs'/><source dir='/srv'/>"
        "<target dir='srv'/></filesystem></devices>"
    )
    told = f"Using library: libvirt {release}.0.0\n"
    outputs = {"alpha": {"domains": domain(inside), "storage qemu": told}}
    (finding,) = blockers.judge(make(outputs))
    assert finding.state is state
