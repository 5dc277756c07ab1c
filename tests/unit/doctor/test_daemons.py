"""Which of libvirt's daemons count as stopped, and which guests that affects."""

import pytest

from backends.doctor.checks.guest.daemons import DAEMONS, judge
from backends.doctor.probes import DOMAINS
from backends.model.daemons import Daemons, is_down, parse_daemons
from support.doctor.cases import lines, make

ALL = "libvirtd virtqemud virtproxyd virtstoraged virtnetworkd virtsecretd virtnwfilterd virtlogd"
SOCKETS = "virtqemud libvirt virtstoraged virtnetworkd virtsecretd virtnwfilterd virtlogd"


def answer(listening, installed=ALL, more=""):
    row = "0000000000000000: 00000002 00000000 00010000 0001 01 4711 /run/libvirt/{}-sock\n"
    programs = " ".join(f"/usr/sbin/{name}" for name in installed.split())
    return "".join(map(row.format, listening.split())) + f"{programs}\n{more}\n"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (answer(SOCKETS), Daemons("virtqemud")),
        (answer(SOCKETS.replace("libvirt ", "")), Daemons("virtqemud", ("virtproxyd",))),
        (answer("virtqemud", "virtqemud"), Daemons("virtqemud")),
        (answer("libvirt virtlogd"), Daemons()),
        (answer("libvirt", "libvirtd virtlogd"), Daemons("libvirtd", ("virtlogd",))),
        (answer("libvirt", "libvirtd virtlogd", 'stdio_handler = "file"'), Daemons("libvirtd")),
        (answer("virtstoraged"), Daemons("virtqemud")),
        (answer("", more="multi-user.target.wants/libvirtd.service"), Daemons("libvirtd")),
        ("", Daemons()),
    ],
)
def test_daemon_is_stopped_if_it_belongs_to_the_setup_and_does_not_listen(text, expected):
    assert parse_daemons(text) == expected


@pytest.mark.parametrize(
    ("daemon", "device"),
    [
        ("virtstoraged", "<disk type='volume'><source pool='p' volume='v'/></disk>"),
        ("virtnetworkd", "<interface type='network'><source network='n'/></interface>"),
        ("virtnwfilterd", "<interface type='bridge'><filterref filter='f'/></interface>"),
        ("virtsecretd", "<tpm><backend type='emulator'><encryption secret='s'/></backend></tpm>"),
    ],
)
def test_stopped_daemon_is_a_fault_only_for_guests_that_need_it(daemon, device):
    def examine(devices):
        xml = f"<domain type='kvm' id='1'><name>web1</name><devices>{devices}</devices></domain>"
        stopped = answer(SOCKETS.replace(daemon, ""))
        return list(judge(make({"alpha": {DOMAINS: xml}, "bravo": {DAEMONS.name: stopped}})))

    assert examine("") == []
    (fault,) = examine(device)
    assert fault.hinders and fault.affects("web1", "alpha", "bravo")
    assert not fault.affects("web1", "bravo", "alpha")
    assert lines(fault) == [f"systemctl enable --now {daemon}.socket"]


def test_translated_error_may_be_a_denial_unless_the_login_is_root():
    said = "error: failed to connect to the hypervisor\nerror: Authentifizierung fehlgeschlagen"
    assert is_down(said, is_root=True) and not is_down(said, is_root=False)
