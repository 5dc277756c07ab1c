"""Compares `vmferry logs` with what journalctl has on the machines."""

import json
import re
from collections import Counter

from machines.workstation import output

UNITS = (
    "pacemaker corosync corosync-qdevice libvirtd virtlogd virtlockd sbd dlm sanlock wdmd iscsid"
)
AGENT = re.compile(r"[\w-]+\(.+\)")


def assert_logs_complete(rack):
    """Each warning and error of all boots is in `logs`, as often as it is in the journal."""
    expected = Counter(
        (name, _plain(entry["MESSAGE"]))
        for name, machine in rack.machines.items()
        for entry in map(json.loads, machine.run("journalctl -qa -p 4 -o json").splitlines())
        if _concerns_cluster(entry)
    )
    printed = output(rack, "logs", "--since", "-52w", "--level", "warning", "--json")
    lines = [json.loads(line) for line in printed.splitlines()]
    print(f"journalctl: {expected.total()}, logs: {Counter(line['source'] for line in lines)}")
    assert {node for node, _ in expected} == set(rack.machines)
    missing = expected - Counter((line["node"], _plain(line["text"])) for line in lines)
    assert not missing, missing


def _concerns_cluster(entry):
    names = (entry.get(field, "") for field in ("_SYSTEMD_UNIT", "UNIT", "SYSLOG_IDENTIFIER"))
    # Not by its transport: the generators of systemd also write to /dev/kmsg.
    return entry.get("SYSLOG_IDENTIFIER") == "kernel" or any(
        name.removesuffix(".service") in UNITS.split() or AGENT.fullmatch(name) for name in names
    )


def _plain(message):
    text = message if isinstance(message, str) else bytes(message).decode(errors="replace")
    return re.sub(r"(?i)^(\s*(emerg|alert|crit|error|warning|warn): )*", "", text).strip()
