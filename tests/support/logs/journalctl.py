"""Stands in for journalctl, on a file of JSON lines: `journalctl.py FILE OPTION…`."""

import argparse
import json
import sys
import time
from itertools import groupby
from pathlib import Path


def seconds(entry):
    return int(entry["__REALTIME_TIMESTAMP"]) / 1e6


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("file", type=Path)
    for option, default in (("--since", "@0"), ("--until", "@inf"), ("-p", "7"), ("-n", "0")):
        parser.add_argument(option, default=default)
    options, others = parser.parse_known_args()
    entries = [json.loads(line) for line in options.file.read_text().splitlines()]
    if "--list-boots" in others:
        for boot, group in groupby(entries, lambda entry: entry["_BOOT_ID"]):
            times = [time.strftime("%a %F %T UTC", time.gmtime(seconds(each))) for each in group]
            sys.stdout.write(f"0 {boot} {times[0]} {times[-1]}\n")
        return
    fields = {word.partition("=")[0] for word in others if "=" in word and word[0] != "-"}
    matching = [
        entry
        for entry in entries
        if float(options.since[1:]) <= seconds(entry) <= float(options.until[1:])
        and entry["PRIORITY"] <= options.p
        and all(f"{field}={entry.get(field)}" in others for field in fields)
    ]
    for entry in matching[-int(options.n) :]:
        sys.stdout.write(json.dumps(entry, separators=(",", ":")) + "\n")


if __name__ == "__main__":
    main()
