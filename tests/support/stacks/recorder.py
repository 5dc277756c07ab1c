"""Records what a lab with stacks answers to the doctor, for `support.storage.recordings`."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Sequence
from xml.etree import ElementTree

from backends.doctor.check import Check
from backends.model.findings import Probe
from lab import Lab, bmc
from support.storage import recorder
from support.storage.recordings import HEALTHY, STACKS, list_rounds, parse_lab

_CEPH_KEY = r"\bAQ[\w+/]{36}=="
_SECRET = re.compile(rf"{_CEPH_KEY}|PRIVATE KEY-----\W+[\w+/]{{60}}|{bmc.PASSWORD}")


def record(
    lab: Lab, name: str, state: str, checks: Sequence[Check], extra: Sequence[Probe]
) -> None:
    """Store the cluster's state and the answers to the probes. Fails if they contain a secret."""
    cib = lab.cib()
    cib.find("status").clear()
    text = ElementTree.tostring(cib, encoding="unicode").replace(bmc.PASSWORD, "removed")
    # Without its version, the CIB of most faults is that of the healthy state.
    text = re.sub(r' (epoch|num_updates)="\d+"', r' \1="1"', text)
    text = re.sub(r' (cib-last-written|update-\w+)="[^"]*"', "", text)
    status = lab.cluster.ask("crm_mon", "--output-as=xml", "--inactive", "--exclude=operations")
    answers = {"at": int(time.time()), "cib": text.split("\n"), "crm_mon": status.split("\n")}
    rounds = [*list_rounds(checks), lambda _context, _node: extra]
    least_s = 40 if state == HEALTHY else 0  # the probes of a fault may hang
    answers |= recorder.ask(parse_lab(answers), lab.ssh_config, rounds, least_s)
    leaks = [key for key, answer in answers.items() if _SECRET.search(json.dumps(answer))]
    assert not leaks, f"a secret has left its node: {leaks}"
    recorder.store(STACKS / name, state, answers)
