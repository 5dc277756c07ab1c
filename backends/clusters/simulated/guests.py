"""What virsh would print of the simulated guests' addresses and traffic."""

from __future__ import annotations

import shlex
from itertools import pairwise

from backends.clusters.simulated.state import Guest, Host, State
from backends.model.findings import Probe

_BYTES_PER_S = {"block.0.rd": 9e5, "block.0.wr": 4e5, "net.0.rx": 2e5, "net.0.tx": 6e5}
"""For each vCPU, at a load of 10 %."""


def find_guests(state: State, host: Host, probe: Probe) -> list[Guest]:
    """The guest on this node whose domain is the probe's last word, if there is one."""
    domain = shlex.split(probe.script)[-1]
    return [guest for guest in state.known_to(host.name) if guest.domain == domain]


def print_addresses(state: State, _host: Host, probe: Probe) -> str:
    numbers = {guest.domain: number for number, guest in enumerate(state.guests.values())}
    lines = []
    for word, argument in pairwise(shlex.split(shlex.split(probe.script)[-1])):
        if word == "echo":
            lines.append(argument)
        elif word == "--domain" and argument in numbers:
            net, number = divmod(numbers[argument], 200)
            lines.append(f" eth0  52:54:00:00:00:01  ipv4  10.0.{net}.{number + 21}/16")
    return "\n".join(lines)


def print_traffic(state: State, host: Host, probe: Probe) -> str:
    wants_all = probe.script.endswith(" --list-active")
    lines = []
    for guest in state.known_to(host.name) if wants_all else find_guests(state, host, probe):
        work = guest.vcpus * guest.load_percent / 10 * state.now
        lines.append(f"Domain: '{guest.domain}'")
        lines += [f"  {name}.bytes={round(rate * work)}" for name, rate in _BYTES_PER_S.items()]
    return "\n".join(lines)
