"""Cases that show a known limit, but for which no checker has an excuse."""

from simulation.excuses import Limit

KNOWN_COMPLAINTS = {
    # alpha dies just before the stop of web1 is written, and Pacemaker sees both at once.
    "8478 said:stop source-dies@1": {
        Limit.RACE: [
            f"{command}: wrong intention: web1 lost with its node on alpha from 1.8 s to now, but "
            "really web1 was down on alpha from 1.5 s to now (its node died or was fenced)"
            for command in ("since", "why web1")
        ]
    },
    # The DC dies while it starts spare.
    "8730 said:start operator-hesitates@1 dc-dies@4": {
        Limit.UNRECORDED: [
            f"{command} spare was down on delta from 21.0 s to 31.0 s (its node died or was fenced)"
            for command in ("since: omits an outage:", "report: omits")
        ]
    },
    # A standby stops the storage of a blocked VM, whose guest no monitor watches.
    "9493 said:fence-test": {
        Limit.UNRECORDED: [
            "since: omits an outage: vault was down on alpha from 0.2 s to now (its process ended "
            "without Pacemaker's doing)"
        ]
    },
    # A colleague sets allow-migrate=false on web1 while it waits for the migration of web2.
    "8074 migrate-busy dc-dies@1 hand-edits-it@7": {Limit.RACE: ["web1 was stopped"]},
    # A colleague sets allow-migrate=false again while the finished fix waits for other VMs.
    "8328 fix hand-standby@3 other-guest-off@5 hand-edits-it@9": {
        Limit.OUTDATED_RESULT: [
            "ann's `fix web1 --yes` exited with 0, but has not done it: "
            "web1 is set up for live migration"
        ]
    },
    # web2 migrates with web1, and could not stay with it without a restart.
    "8117 abort": {
        Limit.TIED_MIGRATION: [
            "ann's `abort web1 --yes` failed needlessly: web1: --yes does not cover stopping or "
            "rebooting web2 → add --allow-reboot to allow it; nothing was changed"
        ]
    },
    # db dies while it is held, and a colleague sends it to a node where its disks are not known.
    "8241 migrate hand-adds-order@1 other-guest-off@7 hand-moves-other@8": {
        Limit.HARMFUL_START: ["what is left keeps db down"]
    },
    # A colleague puts a target into standby as the evacuation removes its settings. Pacemaker then
    # migrates two busy guests at once, and both time out, as they would without vmferry.
    **{
        f"1 evacuate-busy hand-standby@{moment}": {
            Limit.RACE: [
                *("web1 was to be stopped", "db was to be stopped"),
                *("web1 was stopped", "db was stopped"),
            ]
        }
        for moment in (68, 69)
    },
    # Two of four nodes shut down. web1 is released and leaves alpha, which then takes the quorum.
    "7283 refresh target-leaves@3 source-stops-services@8": {
        Limit.LOST_QUORUM: ["web1 was to be stopped", "web1 was stopped"]
    },
    # The start on alpha would be safe, but the history that shows web1's last node is erased.
    "7615 refresh guest-off@7 replica-stale@9": {
        Limit.UNKNOWN_DISKS: ["what is left keeps web1 down"]
    },
    # A colleague puts bravo into standby in the same instant as the rolling reboot does.
    **{
        f"{seed} rolling-reboot-one-way hand-standby@{moment}": {
            Limit.RACE: [
                "ann's `rolling-reboot bravo alpha --no-failback --yes` removed a colleague's "
                "node-2-standby"
            ]
        }
        for seed, moment in ((0, 13),)
    },
    # As the last hold ends, a colleague moves web1 to a node whose libvirt is down.
    "9096 cleanup target-silent@11 hand-moves-it@12": {
        Limit.RACE: [
            "bravo was fenced",
            *("web2 was stopped", "web2 was ended without a shutdown"),
        ]
    },
    # Two operators abort at once, and one is killed. The other keeps the holds of both.
    "9731 abort vmferry-aborts-it@1 killed-for-good@19": {
        Limit.HARMFUL_END: [
            "after the end date, web1 would stay down after the loss of its node",
            "after the end date, web1 would stay down if its guest died",
        ]
    },
    # Two of four nodes are lost during the shutdown, and delta boots last.
    "9729 within-maintenance source-leaves@9 target-dies@20": {
        Limit.UNPREPARED_BOOT: ["delta was fenced"]
    },
    # The shutdown of alpha migrates web2 as soon as the stalled migration of web1 is aborted.
    # libvirt dies at that instant, so both the migration and the stop of web2 fail.
    "187 migrate source-stops-services@4 copy-stalls@5 source-silent@9": {
        Limit.NODE_SHUTDOWN: ["web2 was to be stopped", "web2 was stopped"],
    },
    # The shutdown of alpha migrates db, which dies. The site's own `on-fail=block` keeps it down.
    "7688 evacuate target-leaves@12 other-guest-off@21": {
        Limit.LATE_RESTART: ["a hold kept db down for over 20 s, though it could start"]
    },
    # The colleague's migration of db fails on bravo, which is also a target of the evacuation.
    "7224 drop-evacuating hand-overtakes@4 arrival-fails@9": {
        Limit.FOREIGN_FAILURE: [
            "the board's `evacuate alpha` failed needlessly: Evacuate alpha VM by VM: not done: "
            "alpha is in standby and empty: 2 VMs moved live; but db was restarted without your "
            "confirmation (its migrate_from failed on bravo); migrate_from of db failed on bravo: "
            "the monitor script did not succeed on bravo What to do `vmferry why db` explains what "
            "happened 2 of 2 VMs moved live in 23 s, longest downtime 71 ms Current state web1 is "
            "running on charlie web2 is running on bravo"
        ]
    },
}


def list_known_complaints(case: str) -> list[str]:
    return [each for some in KNOWN_COMPLAINTS.get(case, {}).values() for each in some]
