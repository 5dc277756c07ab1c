"""Cases that show a known limit, but for which no checker has an excuse."""

from simulation.excuses import Limit

UNNAMED_CONSTRAINT = "`check` does not tell of what is left: cli-prefer-web1"
DB_KEPT_DOWN = "a hold kept db down for over 20 s, though it could start"
KNOWN_COMPLAINTS = {
    # The rolling reboot sets its mark and removes it in the instant of a colleague's standby.
    "0 said:rolling-reboot-homes hand-standby@1": {
        Limit.LAST_WRITER: [
            f"{command}: 'bravo was put in standby' was done by carl, not by root"
            for command in ("why web1", "since")
        ]
    },
    # A colleague bans web1 in the instant in which the evacuation puts it into maintenance mode.
    "0 said:evacuate-busy hand-bans-it@14": {
        Limit.LAST_WRITER: [
            f"{command}: 'web1 was banned from bravo (cli-ban-web1-on-bravo)' was done by carl, "
            "not by root"
            for command in ("since", "why web1")
        ]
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
    # web1 is blocked when its move ends. The fencing of its node then restarts it on the target.
    "187 migrate source-stops-services@4 source-silent@5": {Limit.PIN: [UNNAMED_CONSTRAINT]},
    # The shutdown of alpha migrates web2 as soon as the stalled migration of web1 is aborted.
    # libvirt dies at that instant, so both the migration and the stop of web2 fail.
    "187 migrate source-stops-services@4 copy-stalls@5 source-silent@10": {
        Limit.NODE_SHUTDOWN: [
            "web2 was to be stopped",
            "alpha was fenced",
            "web1 was stopped",
            "web1 was ended without a shutdown",
            "web2 was stopped",
            "web2 was ended without a shutdown",
            "app1 was to be stopped",
        ],
        Limit.PIN: [UNNAMED_CONSTRAINT],
    },
    # db is held as a dependent of web1, so no monitor finds it dead until the stalled copy ends.
    "7641 undo hand-adds-order@1 other-guest-off@5 copy-stalls@7": {
        Limit.LATE_RESTART: [DB_KEPT_DOWN]
    },
    # The shutdown of alpha migrates db, which dies. The site's own `on-fail=block` keeps it down.
    "7688 evacuate target-leaves@12 other-guest-off@19": {Limit.LATE_RESTART: [DB_KEPT_DOWN]},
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
