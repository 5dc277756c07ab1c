"""Certificates for migrations over TLS."""

from __future__ import annotations

import re
import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.doctor.checks.network.certificate_files import OF_QEMU, store_of
from backends.doctor.checks.network.certificates import judge, probes
from backends.doctor.context import CheckContext
from backends.doctor.probes import VERSION
from backends.model.findings import ProbeResult, State
from backends.model.impact import Now
from support.doctor.cases import Text, found, lines, make, resource, vm
from support.doctor.tls import Authority, pem

OVER_TLS = [(vm(), resource(parameters={}))]
CA = Authority()


def printed(
    name: str = "alpha",
    days: tuple[float, float] = (-1, 365),
    *,
    authority: Authority = CA,
    trusts: Authority | None = None,
    names: tuple[str, ...] | None = None,
    without: str = "",
) -> str:
    """What the probe prints on a node."""
    server, _ = authority.issue(*((name,) if names is None else names), days=days, common=name)
    client, _ = authority.issue(name)
    parts = {
        "ca /etc/pki/CA/cacert.pem": pem((trusts or authority).certificate),
        "server /etc/pki/libvirt/servercert.pem": server,
        "key /etc/pki/libvirt/private/serverkey.pem": "there\n",
        "client /etc/pki/libvirt/clientcert.pem": client,
        "key /etc/pki/libvirt/private/clientkey.pem": "there\n",
    }
    return "".join(
        f"#{head}\n{'' if without and without in head else text}" for head, text in parts.items()
    )


def context(alpha: str | ProbeResult, bravo: str | None = None) -> CheckContext:
    outputs: dict[str, dict[str, Text]] = {
        "alpha": {"certificates": alpha},
        "bravo": {"certificates": printed("bravo") if bravo is None else bravo},
    }
    return make(outputs, vms=OVER_TLS, answered_at=time.time())


def of_alpha(each: CheckContext) -> list[tuple[State, str]]:
    return [(finding.state, finding.seen) for finding in judge(each) if finding.node == "alpha"]


def test_good_ones() -> None:
    findings = list(judge(context(printed())))
    assert [finding.state for finding in findings] == [State.OK, State.OK]
    assert findings[0].seen.startswith("valid until 20")


def test_nobody_over_tls() -> None:
    plain = make()
    assert found(judge, plain) == [(State.NOT_USED, None, None)]
    assert not list(probes(plain, "alpha"))
    assert list(probes(make(vms=OVER_TLS), "alpha"))


@pytest.mark.parametrize(
    ("days", "state", "said"),
    [
        ((-30, -1), State.WRONG, "expired on"),
        ((1, 30), State.WRONG, "valid only from"),
        ((-1, 10), State.WARNING, "expires on"),
    ],
)
def test_dates(days: tuple[float, float], state: State, said: str) -> None:
    (finding,) = of_alpha(context(printed(days=days)))
    assert finding[0] is state and said in finding[1] and "servercert.pem" in finding[1]


@pytest.mark.parametrize("part", ["cacert", "servercert", "serverkey", "clientcert", "clientkey"])
def test_a_file_that_is_missing(part: str) -> None:
    findings = of_alpha(context(printed(without=part)))
    assert any(
        state is State.WRONG and f"{part}.pem is missing" in seen for state, seen in findings
    )


def test_a_name_that_is_not_in_it() -> None:
    (finding,) = of_alpha(context(printed(names=("alpha.lan", "a"))))
    assert finding == (
        State.WRONG,
        "/etc/pki/libvirt/servercert.pem is for alpha.lan, a, not alpha",
    )


def test_the_common_name_counts_where_there_is_no_other() -> None:
    assert of_alpha(context(printed(names=())))[0][0] is State.OK


def test_one_of_another_authority() -> None:
    other = Authority("another CA")
    seen = [seen for _, seen in of_alpha(context(printed(authority=other)))]
    assert any("the CA that bravo trusts" in each for each in seen)
    distrusts = printed(authority=CA, trusts=other)
    assert any("its own CA" in seen for _, seen in of_alpha(context(distrusts)))


def test_what_is_no_certificate() -> None:
    text = printed().replace("MII", "???", 3)
    assert any("cannot be read" in seen for _, seen in of_alpha(context(text)))


def test_no_answer_is_unknown() -> None:
    assert of_alpha(context(ProbeResult()))[0][0] is State.UNKNOWN


def test_no_private_key_is_ever_read() -> None:
    (probe,) = probes(make(vms=OVER_TLS), "alpha")
    shown = [line for line in probe.script.splitlines() if "cat" in line or "sed -n '/" in line]
    assert all("BEGIN CERTIFICATE" in line for line in shown)


@given(st.text(max_size=300))
def test_any_answer_can_be_read(text: str) -> None:
    store_of(ProbeResult(0, text))


def of_qemu(alpha, bravo=None, answers=None, **parameters):
    """Return the problems of a VM whose RAM is encrypted."""
    own = resource(
        parameters={"migration_transport": "ssh", "migrate_options": "--tls", **parameters}
    )
    outputs = {
        node: {OF_QEMU.name: text, "hostname": node, **(answers or {})}
        for node, text in (("alpha", alpha), ("bravo", bravo or printed("bravo")))
    }
    case = make(outputs, vms=[(vm(), own)], answered_at=time.time())
    assert list(probes(case, "alpha")) == [OF_QEMU]
    return [each for each in judge(case) if each.state is not State.OK]


def failing_targets(findings):
    ways = (("alpha", "bravo"), ("bravo", "alpha"))
    return {way[1] for way in ways for f in findings if f.hinders and f.affects("web1", *way)}


@pytest.mark.parametrize(
    ("fault", "targets"),
    [
        ({}, set()),
        ({"days": (-30, -1)}, {"alpha"}),
        ({"names": ("alpha.example",)}, {"alpha"}),
        ({"without": "serverkey"}, {"alpha"}),
        ({"without": "clientcert"}, {"bravo"}),
        ({"without": "cacert"}, {"alpha", "bravo"}),
    ],
)
def test_a_certificate_of_qemu_fails_only_the_migrations_that_use_it(fault, targets):
    assert failing_targets(of_qemu(printed(**fault))) == targets


@pytest.mark.parametrize(
    ("release", "settings", "is_needed"),
    [("6.10", "", True), ("6.0", "", False), ("6.0", "1", True), ("9.0", "10", False)],
)
def test_the_target_decides_whether_qemu_needs_a_client_certificate(release, settings, is_needed):
    bravo = printed("bravo") + "".join(f"#verify {each}\n" for each in settings)
    answers = {VERSION.name: f"Using library: libvirt {release}.0"}
    assert bool(of_qemu(printed(without="client"), bravo, answers)) is is_needed


@pytest.mark.parametrize(
    ("name", "setup"),
    [
        ("alpha-m", {"migration_network_suffix": "-m"}),
        ("alpha.fast", {"migrateuri": "tcp://%n.fast"}),
        ("any", {"migrate_options": "--tls --tls-destination any"}),
        ("alpha.lan", {"answers": {"hostname": "alpha.lan"}}),
        ("ram", {"answers": {"libvirt settings": '/etc/libvirt/qemu.conf:migration_host="ram"'}}),
    ],
)
def test_qemu_expects_the_name_to_which_the_ram_is_sent(name, setup):
    assert "alpha" in failing_targets(of_qemu(printed(), **setup))
    assert "alpha" not in failing_targets(of_qemu(printed(name), **setup))


def test_without_the_host_name_the_certificate_of_qemu_is_not_checked():
    findings = of_qemu(printed(), answers={"hostname": ProbeResult()})
    assert {each.state for each in findings} == {State.UNKNOWN}


@pytest.mark.parametrize(("migrates", "now"), [("true", Now.AT_RISK), ("false", Now.FINE)])
def test_a_near_expiry_is_urgent_if_a_vm_migrates(migrates, now):
    vms = [(vm(), resource(parameters={}, meta={"allow-migrate": migrates}))]
    outputs = {"alpha": {"certificates": printed(days=(-1, 1))}}
    finding = next(judge(make(outputs, vms=vms, answered_at=time.time())))
    assert (finding.state, finding.impact.now, finding.hinders) == (State.WARNING, now, False)


@pytest.mark.parametrize("role", ["server", "client"])
def test_the_advice_writes_only_the_file_that_was_named(role):
    finding = next(judge(context(printed(without=f"{role}cert").replace("/etc/pki", "/own"))))
    assert re.findall(r">(/\S+)", "\n".join(lines(finding))) == [f"/own/libvirt/{role}cert.pem"]
