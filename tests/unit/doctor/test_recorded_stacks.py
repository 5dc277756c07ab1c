"""The doctor on what real TLS, virtlockd and two corosync links answered in the lab."""

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs, ProblemKind
from backends.doctor.checks.network import certificates, membership
from backends.doctor.checks.storage import locking
from backends.doctor.examine import judge
from backends.model.findings import TROUBLE
from backends.operations.workflows.reboot.examination import list_lost_redundancy
from support.doctor.cases import lines
from support.storage.recordings import outdated, replay

CHECKS = {"tls": certificates.CHECK, "virtlockd": locking.CHECK, "links": membership.CHECK}


def report_of(stack, state):
    return judge(replay(stack, state), [CHECKS[stack]])


def problems(stack, state):
    return [each for each in report_of(stack, state).findings if each.state in TROUBLE]


@pytest.mark.parametrize("stack", CHECKS)
def test_a_healthy_stack_raises_no_alarm(stack):
    assert not outdated(stack, [CHECKS[stack]])
    assert report_of(stack, "healthy").findings and not problems(stack, "healthy")


@pytest.mark.parametrize(
    ("state", "seen"),
    [
        ("no-client-certificate", "client-cert.pem is missing"),
        ("other-host", "is for charlie.example, not charlie"),
    ],
)
def test_a_fault_of_qemus_certificates_fails_one_direction(state, seen):
    fault = problems("tls", state)[0]
    assert seen in fault.seen and fault.hinders
    assert fault.is_between("bravo", "charlie") and not fault.is_between("charlie", "bravo")


def test_the_advice_renews_the_expired_client_certificate():
    [fault] = problems("tls", "expired")
    advice = "\n".join(lines(fault))
    assert advice.endswith(">/etc/pki/libvirt/clientcert.pem") and "server" not in advice


@pytest.mark.parametrize(
    ("stack", "state", "text"), [("tls", "expiring", "expires on"), ("links", "down", "link 1")]
)
def test_check_warns_before_anything_fails(stack, state, text):
    report = report_of(stack, state)
    health = judge_health(replay(stack, state).cluster, HealthInputs(report))
    assert any(each.kind is ProblemKind.DOCTOR and text in each.text for each in health.urgent)
    assert not report.harmful.findings


def test_the_plan_of_a_reboot_names_the_link():
    named = list(list_lost_redundancy(report_of("links", "down")))
    assert "corosync links on alpha: link 1 to charlie is down" in named


@pytest.mark.parametrize(("node", "seen"), [("alpha", "not listening"), ("charlie", "lockspace")])
def test_no_guest_starts_until_libvirt_is_restarted_after_virtlockd(node, seen):
    [fault] = report_of("virtlockd", "dead-and-restarted").start_failures("web2", "bravo", node)
    assert seen in fault.seen and lines(fault)[-1].startswith("systemctl restart libvirtd ")
