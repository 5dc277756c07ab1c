"""Records one load with one QEMU into tests/samples/copies."""

import argparse
import itertools
import statistics

from recordings.loads import LOADS
from recordings.recorder import MIB, record
from support.recordings import Recording, save_recording


def describe(recording: Recording) -> str:
    """Say what is needed to judge whether the recording is plausible."""
    rate = statistics.median(each["memory_bps"] for each in recording.job_stats())
    times_ms = (row.time_elapsed for row in recording.rows)
    gap_ms = max((later - earlier for earlier, later in itertools.pairwise(times_ms)), default=0)
    return (
        f"{recording.status} after {recording.took_s:.0f} s, at {rate / MIB:.0f} MiB/s on a link "
        f"of {recording.link_mib_per_s}; at most {gap_ms} ms between two samples"
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m recordings", description=__doc__)
    parser.add_argument("load", choices=LOADS, metavar="LOAD", help=", ".join(LOADS))
    parser.add_argument(
        "qemu", nargs=argparse.PARSER, metavar="QEMU", help="the command for qemu-system-x86_64"
    )
    arguments = parser.parse_args()
    recording = record(arguments.load, LOADS[arguments.load], arguments.qemu)
    print(f"{save_recording(recording)}: {describe(recording)}")


if __name__ == "__main__":
    main()
