"""The simulated cluster reacts to each disturbance of the simulation as the real one does.

web2 is copied from alpha, which also has web1, to bravo, which has db1 and mail1. app1 is ordered
after web2, and runs on charlie, the DC. Where the two clusters differ, the lab is right.
"""

import pytest

from simulation.disturbances import DISTURBANCES
from support.stages.twins import DC, DEPENDENT, SOURCE, TARGET, VM, RealTwin, SimulatedTwin

SAFEGUARDS = (
    f"""cibadmin -M -X '<op id="{VM}-migrate_to" on-fail="block"/>'""",
    f"""cibadmin -M -X '<op id="{VM}-migrate_from" on-fail="block"/>'""",
    f"crm_resource -r {DEPENDENT} -m -p maintenance -v true",
)
SHORT_TIMEOUT = f"""cibadmin -M -X '<op id="{VM}-migrate_to" timeout="20s"/>'"""
PATCH = """cibadmin --patch -X '<diff format="2">
<version><target admin_epoch="0" epoch="{}" num_updates="0"/></version>
<change operation="create" path="/cib/configuration/constraints" position="0">
<rsc_location id="once" rsc="web1" node="alpha" score="1"/></change></diff>'"""
GUARD = f"crm_resource -r {VM} -m -p maintenance -v true"
BAN = f"crm_resource --ban -r {VM} -N {TARGET}"
ABORT = f"virsh domjobabort {VM}"


def typed(*lines):
    def strike(cluster):
        assert [cluster.type(line) for line in lines] == [0] * len(lines)

    return strike


def send_twice(cluster):
    """Whoever has lost the answer may send a patch again: it is too old then."""
    epoch = cluster.epoch()
    patch = PATCH.format(epoch + 1)
    assert (cluster.type(patch), cluster.type(patch), cluster.epoch()) == (0, 103, epoch + 1)


def time_out(cluster):
    """Abort libvirt's job after the timeout. That succeeds, because the job still runs."""
    cluster.rest(hurry=False)
    typed(ABORT)(cluster)


def arrive_unseen(cluster):
    """Let the guest arrive on a node that leaves, where no probe finds it. It stays in maintenance
    mode, because the second start would fail on the lab's shared image files."""
    typed(GUARD)(cluster)
    cluster.leave(TARGET)
    cluster.rest()
    typed(f"crm_resource --refresh -r {VM}")(cluster)
    cluster.rest()
    assert cluster.counts_as_stopped()


ARRIVES = "web2 on bravo"
RECOVERED = "web2 rebooted on bravo, app1 rebooted"
SOURCE_LOST = "web1 rebooted, web2 rebooted on bravo, app1 rebooted, alpha off"
TARGET_LOST = "web2 rebooted on alpha, db1 rebooted, app1 rebooted, mail1 rebooted, bravo off"
REACTIONS = {
    "killed": (typed(), None, ARRIVES),
    "answer-lost": (send_twice, ARRIVES, None),
    "copy-fails": (typed(ABORT), RECOVERED, "blocked"),
    "arrival-fails": (typed(), RECOVERED, "web2 on bravo, blocked"),
    "copy-stalls": (time_out, None, "blocked"),
    "guest-off": (lambda cluster: cluster.end_guest(), RECOVERED, "web2 down, blocked"),
    "source-dies": (
        lambda cluster: cluster.kill(SOURCE),
        SOURCE_LOST,
        "web1 rebooted, web2 rebooted on bravo, alpha off",
    ),
    "target-dies": (
        lambda cluster: cluster.kill(TARGET),
        TARGET_LOST,
        "db1 rebooted, mail1 rebooted, blocked, bravo off",
    ),
    "dc-dies": (
        lambda cluster: cluster.lose_dc(),
        f"{RECOVERED}, charlie off",
        "web2 on bravo, app1 down, blocked, charlie off",
    ),
    "source-silent": (lambda cluster: cluster.stop_libvirt(SOURCE), SOURCE_LOST, "blocked"),
    "target-silent": (lambda cluster: cluster.stop_libvirt(TARGET), TARGET_LOST, "blocked"),
    "source-leaves": (lambda cluster: cluster.leave(SOURCE), None, f"web1 on charlie, {ARRIVES}"),
    "target-leaves": (arrive_unseen, None, f"{ARRIVES}, db1 rebooted, mail1 rebooted"),
    "hand-moves-it": (
        typed(f"crm_resource --move -r {VM} -N {DC}"),
        None,
        "web2 rebooted on charlie",
    ),
    "hand-bans-it": (typed(BAN), "web2 rebooted on alpha, app1 rebooted", "web2 rebooted on alpha"),
    "hand-edits-it": (
        typed(f"crm_resource -r {VM} -m -p allow-migrate -v false"),
        RECOVERED,
        "web2 rebooted on bravo",
    ),
    "hand-moves-other": (
        typed(f"crm_resource --move -r web1 -N {TARGET}"),
        None,
        "web1 on bravo, web2 on bravo",
    ),
    "hand-edits-other": (typed("crm_resource -r web1 -m -p maintenance -v true"), None, ARRIVES),
    "hand-stops-other": (
        typed("crm_resource -r db1 -m -p target-role -v Stopped"),
        None,
        f"{ARRIVES}, db1 down",
    ),
    "hand-adds-order": (typed(ABORT), f"web1 rebooted, {RECOVERED}", "web1 down, blocked"),
    "hand-standby": (
        typed(f"crm_standby -N {TARGET} -v on"),
        None,
        "web2 rebooted on alpha, db1 rebooted, mail1 rebooted",
    ),
    "vmferry-aborts-it": (typed(GUARD, ABORT), None, "blocked"),
    "vmferry-moves-it": (typed(GUARD, BAN), None, ARRIVES),
}
"""What is done during the copy; what follows without safeguards, and with them. `None`: not tried.
Of a second vmferry, only its commands are typed."""
BEFOREHAND = {
    "arrival-fails": lambda cluster: cluster.spoil_arrival(),
    "copy-stalls": typed(SHORT_TIMEOUT),
    "hand-adds-order": lambda cluster: cluster.add_dependent("web1"),
}
ALIKE = {
    "source-leaves": {"source-stops-services"},
    "dc-dies": {"third-dies"},
    "copy-stalls": {"copy-times-out"},
    "killed": {"killed-for-good", "ctrl-c", "ctrl-c-twice", "command-lost", "vmferry-clears-it"},
    "copy-fails": {"other-copy-fails"},
    "guest-off": {"other-guest-off"},
    "hand-moves-other": {"hand-overtakes", "hand-brings-other", "vmferry-moves-other"},
}
"""To the cluster, during a copy."""
WITHIN_VMFERRY = {"operator-hesitates", "command-fails", "scheduler-fails", "probes-fail"}
"""These do not reach the cluster."""
UNNOTICED = {"replica-stale", "replica-lures", "snapshot-taken", "backup-begins"}
"""Pacemaker does not react. What DRBD says then was recorded on real machines."""
ON_THE_LAB = pytest.param("live", marks=[pytest.mark.lab, pytest.mark.variant])


@pytest.fixture(params=["simulated", ON_THE_LAB])
def cluster(request):
    if request.param == "simulated":
        yield SimulatedTwin()
        return
    lab = request.getfixturevalue("settled_lab")
    yield RealTwin(lab)
    if not lab.cluster.is_idle():  # a blocked action would wait for ever
        lab.rebuild()


def list_changes(cluster, before):
    after = cluster.guests()
    for vm, (node, boots) in before.items():
        if vm not in after:
            yield f"{vm} down"
        elif after[vm][1] != boots:
            yield f"{vm} rebooted" + f" on {after[vm][0]}" * (vm == VM)
        elif after[vm][0] != node:
            yield f"{vm} on {after[vm][0]}"
    if cluster.is_blocked():
        yield "blocked"
    yield from (f"{node} off" for node in sorted({SOURCE, TARGET, DC} - cluster.powered()))


def test_each_disturbance_is_compared():
    assert DISTURBANCES.keys() == set(REACTIONS).union(WITHIN_VMFERRY, UNNOTICED, *ALIKE.values())


@pytest.mark.parametrize(
    ("name", "safeguards", "expected"),
    [
        pytest.param(name, safeguards, expected, id=f"{name}-{'safe' if safeguards else 'plain'}")
        for name, (_, *outcomes) in REACTIONS.items()
        for safeguards, expected in zip(((), SAFEGUARDS), outcomes, strict=True)
        if expected is not None
    ],
)
def test_a_copy_is_disturbed(cluster, name, safeguards, expected):
    typed(*safeguards)(cluster)
    BEFOREHAND.get(name, typed())(cluster)
    cluster.rest(hurry=False)
    before = cluster.guests()
    cluster.begin_copy()
    REACTIONS[name][0](cluster)
    cluster.rest()
    assert ", ".join(list_changes(cluster, before)) == expected
