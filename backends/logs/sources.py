"""Which program belongs to which log, and how serious a line is. Pure.

The patterns are valid for Python, `grep -E` and awk, so that a node selects the same lines as the
parser.
"""

from __future__ import annotations

import re
from functools import lru_cache

from backends.model.logs import Level, Source

PROGRAMS = {
    Source.PACEMAKER: "pacemaker[a-z_-]*|fence_[a-z0-9_]+|[A-Za-z0-9_.-]+[(][A-Za-z0-9_.:-]+[)]",
    Source.COROSYNC: "corosync",
    Source.LIBVIRT: "libvirtd|libvirt-guests|virt[a-z]+d",
    Source.KERNEL: "kernel",
    Source.SBD: "sbd|sbd_remote",
    Source.QDEVICE: "corosync-qdevice|corosync-qnetd",
    Source.DLM: "dlm|dlm_controld|dlm_stonith|lvmlockd",
    Source.SANLOCK: "sanlock|wdmd",
    Source.ISCSID: "iscsid|iscsi|iscsiadm|open-iscsi|multipathd",
}
"""Names of systemd units and syslog identifiers. An agent logs as `Agent(resource)`, through a
`logger` that has often ended before journald looks up its unit."""

LEVELS = {
    **dict.fromkeys(("emerg", "alert", "critical", "crit", "error"), Level.ERROR),
    **dict.fromkeys(("warning", "warn"), Level.WARNING),
    "notice": Level.NOTICE,
    "info": Level.INFO,
    **dict.fromkeys(("debug", "trace"), Level.DEBUG),
}

_OPERATION = "_((start|stop|migrate_to|migrate_from|promote|demote|reload)_0|monitor_[1-9][0-9]*)"
OUTPUT = f"{_OPERATION}(@[^ ]+ output|[^ ]+ error output|:[0-9]+(:stderr)?) . "
"""What precedes the output of an agent, in the forms of Pacemaker 2.0 to 3.0."""
FAILED = (
    "result of [a-z_-]+ operation for [^ ]+ on [^ ]+ ([0-9]+ [(])?"
    "((unknown |internal )?error|timed out|not (installed|configured|supported)|invalid|insuff)"
    f"|result of monitor operation for [^ ]+ on [^ ]+ (7 [(])?not running|{OUTPUT}"
)
"""A failed operation and its output, in lower case. Pacemaker logs both as notices."""
FAILED_MARKS = ("Result of", " [ ")
"""Each such line contains one of these."""

DENIED = "apparmor=[^ ]*DENIED|avc: +denied"
"""A denial by AppArmor or SELinux."""
STORAGE_TROUBLE = (
    f"conn error|recovery timed out|I/O error|not responding|oom-kill|Link is Down|{DENIED}"
)
"""The kernel logs some of these as mere information."""
TROUBLE = f"error|fail|cannot|unable|denied|timed out|split-brain|out of memory|{STORAGE_TROUBLE}"
"""What makes a line an error in a syslog file, which records no priority."""


@lru_cache(maxsize=1024)
def source_of(*names: str) -> Source | None:
    """The log of the first of these units or identifiers that belongs to one."""
    for name in names:
        for source, pattern in PROGRAMS.items():
            if re.fullmatch(pattern, name.removesuffix(".service")):
                return source
    return None
