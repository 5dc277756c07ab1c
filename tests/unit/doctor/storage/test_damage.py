"""Damaged answers are parsed, or refused with the one error for this."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from hypothesis import given
from hypothesis import strategies as st

from backends.doctor.checks.storage import (
    cluster_filesystems,
    drbd_config,
    drbd_status,
    iscsi,
    locking,
    lvm,
    paths,
    sanlock,
    suite,
)
from backends.doctor.checks.storage.disks import PLACES
from backends.doctor.checks.storage.drbd import CONFIGURED, PROC, SHOW, STATUS
from backends.model.errors import BadAnswer
from backends.model.findings import ProbeResult
from support.storage.cases import Outputs, answer, block, context, disk, place
from support.storage.cases import places as made_places
from support.storage.recordings import recorded

Parser = Callable[[str], object]


def of_output(parse: Callable[[ProbeResult], object], text: str) -> object:
    return parse(ProbeResult(0, text))


LOOK = made_places(
    "alpha", place("/srv/a b.img"), block("/dev/vg-vm/web", answer("lsblk-iscsi.json"))
)
SETTINGS = (
    '/etc/libvirt/qemu.conf:lock_manager = "sanlock"\n/etc/libvirt/qemu-sanlock.conf:host_id = 1\n'
)
ANSWERS: list[tuple[Parser, str]] = [
    *(
        (drbd_status.parse_status, answer(f"drbdsetup-{name}"))
        for name in ("9-status.json", "9-status", "8.4-status")
    ),
    *((drbd_status.parse_proc, answer(f"proc-drbd-{name}")) for name in ("8.3", "8.4", "9")),
    (drbd_status.parse_show, answer("drbdsetup-9-show.json")),
    *(
        (drbd_config.parse_configured, answer(f"drbdadm-{name}-dump-xml.xml"))
        for name in ("8.3", "8.4", "9")
    ),
    (partial(of_output, iscsi.parse_sessions), answer("iscsiadm-sessions")),
    (partial(of_output, iscsi.parse_records), answer("iscsiadm-records")),
    (lvm.parse_groups, answer("vgs-shared.json")),
    (lvm.parse_volumes, answer("lvs-exclusive.json")),
    (
        partial(of_output, cluster_filesystems.parse_cluster_mounts),
        recorded("gfs2", cluster_filesystems.MOUNTS),
    ),
    (cluster_filesystems.parse_lockspaces, answer("dlm-ls-stopped")),
    (cluster_filesystems.parse_dlm, recorded("gfs2", cluster_filesystems.DLM)),
    (cluster_filesystems.parse_o2cb, recorded("ocfs2", cluster_filesystems.O2CB)),
    (partial(of_output, sanlock.parse_status), answer("sanlock-status")),
    (sanlock.parse_hosts, answer("sanlock-hosts")),
    (locking.parse_settings, SETTINGS),
    (paths.parse, LOOK),
]
PIECES = st.text(max_size=4) | st.sampled_from(
    [
        "",
        "\0",
        "\n",
        " ",
        ":",
        '"',
        "[" * 3000,
        "{}",
        "null",
        "9" * 5000,
        "<",
        "&x;",
        "\x1b[2J",
        "٣",
    ]
)
DAMAGE = st.lists(st.tuples(st.floats(0, 1), st.integers(0, 40), PIECES), max_size=6)


def damaged(text: str, damage: list[tuple[float, int, str]]) -> str:
    for where, length, piece in damage:
        start = int(where * len(text))
        text = text[:start] + piece + text[start + length :]
    return text


@given(st.sampled_from(ANSWERS), DAMAGE)
def test_damage_is_understood_or_refused(
    what: tuple[Parser, str], damage: list[tuple[float, int, str]]
) -> None:
    parse, text = what
    try:
        parse(damaged(text, damage))
    except BadAnswer as error:
        assert str(error)


@given(st.sampled_from([parse for parse, _ in ANSWERS]), st.text())
def test_nonsense_is_understood_or_refused(parse: Parser, text: str) -> None:
    try:
        parse(text)
    except BadAnswer as error:
        assert str(error)


@given(DAMAGE, DAMAGE, st.none() | st.integers(0, 255))
def test_the_examination_outlives_any_answer(
    first: list[tuple[float, int, str]],
    second: list[tuple[float, int, str]],
    status: int | None,
) -> None:
    texts = {
        STATUS.name: answer("drbdsetup-9-status.json"),
        SHOW.name: answer("drbdsetup-9-show.json"),
        PROC.name: answer("proc-drbd-8.4"),
        CONFIGURED.name: answer("drbdadm-9-dump-xml.xml"),
        iscsi.SESSIONS.name: answer("iscsiadm-sessions"),
        iscsi.RECORDS.name: answer("iscsiadm-records"),
        lvm.GROUPS.name: answer("vgs-shared.json"),
        lvm.SHARED.name: answer("vgs-shared.json"),
        lvm.VOLUMES.name: answer("lvs-exclusive.json"),
        cluster_filesystems.MOUNTS.name: recorded("gfs2", cluster_filesystems.MOUNTS),
        cluster_filesystems.DLM.name: recorded("gfs2", cluster_filesystems.DLM),
        cluster_filesystems.LOCKSPACES.name: recorded("gfs2", cluster_filesystems.LOCKSPACES),
        cluster_filesystems.O2CB.name: recorded("ocfs2", cluster_filesystems.O2CB),
        locking.SETTINGS.name: SETTINGS,
        sanlock.STATUS.name: answer("sanlock-status"),
        sanlock.HOSTS.name: answer("sanlock-hosts"),
    }
    below = answer("lsblk-drbd.json"), answer("lsblk-iscsi.json")
    look = made_places("x", block("/dev/drbd1", below[0]), block("/dev/vg-vm/web", below[1]))
    gfs2 = place("/srv/vms/a.img", mount=("/dev/drbd1", "gfs2", "/srv/vms"))
    outputs: dict[str, Outputs] = {
        node: {
            PLACES: ProbeResult(0, look + gfs2),
            **{name: ProbeResult(status, damaged(text, damage)) for name, text in texts.items()},
        }
        for node, damage in (("alpha", first), ("bravo", second))
    }
    devices = (
        disk("/dev/drbd1", kind="block"),
        disk("/dev/vg-vm/web", kind="block"),
        disk("/srv/vms/a.img"),
    )
    made = context(outputs, *devices)
    for finding in (*suite.judge(made), *locking.judge(made)):
        assert finding.seen
