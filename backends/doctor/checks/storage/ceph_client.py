"""Probes that log in to Ceph as a guest does, so that they need no admin keyring.

`qemu-io` has QEMU's own driver. It opens an image and reads no data, so it never asks for the
guest's exclusive lock. librados takes the key and its time limits from CEPH_ARGS, which no other
user can see. Without these limits it waits 300 s for monitors, and forever for an OSD.
"""

from __future__ import annotations

import json
import shlex

from msgspec import Struct

from backends.doctor.checks.storage import secrets
from backends.domain.model import Disk
from backends.model.findings import Probe

NO_KEY = 77
"""The exit status if libvirt does not give the key."""

NO_FILES = "--log-file=/dev/null --admin-socket="
"""For every call of a client. A hypervisor's ceph.conf often names both files after `$pid`, so each
call would leave a new log, which logrotate never deletes."""

_RUN = rf"""
secret=$1 wait=$2 key=; shift 2
CEPH_ARGS="{NO_FILES} --client-mount-timeout=$wait"
CEPH_ARGS="$CEPH_ARGS --rados-mon-op-timeout=$wait --rados-osd-op-timeout=$wait"
if [ -n "$secret" ]; then
{secrets.READ_KEY}
  [ -n "$key" ] || exit {NO_KEY}
  CEPH_ARGS="$CEPH_ARGS --keyring=/dev/null --key=$key"
fi
[ -e "${{CEPH_CONF:-/etc/ceph/ceph.conf}}" ] || export CEPH_CONF=/dev/null
export CEPH_ARGS
{{ errors=$("$@" 2>&1 >&3); status=$?; }} 3>&1
printf '%s\n' "$errors" | while read -r line; do
  case $line in *"${{key:-decode key}}"*) ;; *) printf '%s\n' "$line" >&2 ;; esac
done
exit "$status"
"""
"""Ceph quotes a key that it cannot decode, so lines with the key are dropped."""


class Login(Struct, frozen=True):
    """A Ceph cluster and a user of it. What is not set comes from the node's ceph.conf."""

    hosts: tuple[tuple[str, str | None], ...] = ()
    config: str | None = None
    user: str | None = None
    secret: str | None = None

    @classmethod
    def of(cls, disk: Disk) -> Login:
        return cls(tuple(sorted(disk.hosts, key=str)), disk.config, disk.user, disk.secret)

    @property
    def monitors(self) -> str:
        return ",".join(
            (f"[{name}]" if ":" in name else name) + (f":{port}" if port else "")
            for name, port in self.hosts
        )


def open_probe(name: str, login: Login, image: str, wait_s: int) -> Probe:
    """Build the probe that opens `pool/image` or `pool/namespace/image`."""
    pool, _, rest = image.partition("/")
    namespace, _, rest = rest.rpartition("/")
    options = {
        "driver": "rbd",
        "pool": pool,
        "namespace": namespace,
        "image": rest,
        "user": login.user,
        "conf": login.config,
        "server": [{"host": host, "port": port or "0"} for host, port in login.hosts],
    }
    source = json.dumps({key: value for key, value in options.items() if value})
    return _probe(name, login, wait_s, "qemu-io", "-r", "-c", "length", f"json:{source}")


def health_probe(name: str, login: Login, wait_s: int) -> Probe:
    """Build the probe for `ceph health`, which a user with `profile rbd` may run."""
    options = {"--id": login.user, "--conf": login.config, "-m": login.monitors}
    words = (word for option, value in options.items() if value for word in (option, value))
    return _probe(name, login, wait_s, "ceph", *words, "health")


def _probe(name: str, login: Login, wait_s: int, *command: str) -> Probe:
    words = shlex.join((login.secret or "", str(wait_s), *command))
    return Probe(name, f"set -- {words}{_RUN}", wait_s + 5)
