"""Why the sshd of a target refuses the login of a migration. Asked only after one has failed."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from urllib.parse import parse_qsl

from msgspec import Struct

from backends.doctor.uris import host_of, user_of
from backends.model.distribution import SSH_UNIT
from backends.model.findings import Fix, Probe, ProbeResult

Settings = Mapping[str, Sequence[str]]
"""The words of each keyword of `sshd -T`, and those of `client`, `groups` and `authorized`."""

_SETTINGS = r"""
address=$(getent ahosts "$2" | sed 's/ .*//; q')
sshd -T -C "user=$1,host=${address:-$2},addr=${address:-0.0.0.0}" || exit
echo "client $address"
echo "groups $(id -Gn -- "$1")"
home=$(getent passwd -- "$1" | cut -d: -f6)
sed -n 's/^[^#]* \(AAAA[^ ]*\).*/authorized \1/p' "$home/.ssh/authorized_keys"
exit 0
"""
_CONFIG = "/etc/ssh/sshd_config"
_OTHER_WAYS = (
    "# or leave sshd as it is, and set migration_user to an account that may log in and use"
    " libvirt, or migration_transport to tls; either restarts the VM"
)


class Obstacle(Struct, frozen=True):
    """A setting that keeps a user out, whatever the key."""

    setting: str
    override: str | None = None
    """What a Match block has to say instead; `None` if a list has to be edited."""


def settings_probe(source: str, target: str, uri: str) -> Probe:
    """Ask the target's sshd what applies to this login, with its Match blocks."""
    # On a migration network, the source has the same suffix as the target.
    host = host_of(uri)
    client = source + host.removeprefix(target) if host.startswith(target) else source
    user = user_of(uri)
    script = f"set -- {shlex.join((user, client))}{_SETTINGS}"
    return Probe(f"sshd settings {user}@{client}", script)


def login_probe(uri: str) -> Probe:
    """Log in as libvirt does, but without the banner. libvirt drops ssh's message altogether if a
    banner makes it longer than 1 KiB."""
    options = ["-o", "BatchMode=yes", "-o", "LogLevel=ERROR", "-l", user_of(uri)]
    if port := re.match(r"[^/]*//[^/]*:(\d+)/", uri):
        options += ["-p", port[1]]
    if keyfile := dict(parse_qsl(uri.partition("?")[2])).get("keyfile"):
        options += ["-i", keyfile]
    return Probe.of(f"ssh login {uri}", "ssh", *options, "--", host_of(uri).strip("[]"), "true")


def parse_settings(output: ProbeResult) -> Settings:
    """Return no settings if sshd has not told them."""
    settings: dict[str, list[str]] = {}
    for line in output.lines if output.ok else ():
        keyword, *words = line.split()
        settings.setdefault(keyword.lower(), []).extend(words)
    return settings


def find_obstacle(settings: Settings, user: str) -> Obstacle | None:
    root_login = " ".join(settings.get("permitrootlogin", ()))
    if user == "root" and root_login in ("no", "forced-commands-only"):
        return Obstacle(f"PermitRootLogin {root_login}", "PermitRootLogin prohibit-password")
    if "no" in settings.get("pubkeyauthentication", ()):
        return Obstacle("PubkeyAuthentication no", "PubkeyAuthentication yes")
    methods = settings.get("authenticationmethods", ())
    if methods and not {"any", "publickey"}.intersection(methods):
        setting = f"AuthenticationMethods {' '.join(methods)}"
        return Obstacle(setting, "AuthenticationMethods publickey")
    by_name = _find_in_lists(settings, "Users", [user])
    return by_name or _find_in_lists(settings, "Groups", settings.get("groups", ()))


def _find_in_lists(settings: Settings, kind: str, names: Sequence[str]) -> Obstacle | None:
    """A pattern with a host is never blamed, since the client's address is only a guess."""

    def matches(pattern: str) -> bool:
        return any(fnmatchcase(name, pattern) for name in names)

    for pattern in settings.get(f"deny{kind.lower()}", ()):
        if matches(pattern):
            return Obstacle(f"Deny{kind} {pattern}")
    allowed = settings.get(f"allow{kind.lower()}", ())
    if names and allowed and not any(matches(each.partition("@")[0]) for each in allowed):
        return Obstacle(f"Allow{kind} {' '.join(allowed)}")
    return None


def advise(obstacle: Obstacle, settings: Settings, user: str, target: str) -> tuple[Fix, ...]:
    """Open sshd for this user from this source only, or go another way."""
    address = "".join(settings.get("client", ()))
    if obstacle.override and address:
        block = (f"Match User {user} Address {address}", f"    {obstacle.override}", "Match all")
        # At the end of the file, since many keywords are not allowed after a Match.
        append = shlex.join(("printf", r"%s\n", "", *block))
        change = f"{append} >> {_CONFIG}"
    else:
        change = f"# in {_CONFIG}, change `{obstacle.setting}` for {user} from the other nodes"
    reloads = (
        Fix((f"sshd -t && systemctl reload {unit}",), family=family, node=target)
        for family, unit in SSH_UNIT.by_family().items()
    )
    return Fix((change,), node=target), *reloads, Fix((_OTHER_WAYS,), node=target)
