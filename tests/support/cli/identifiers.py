"""The values in JSON that scripts select by, for a command line on the demo or a site of `SITES`.

To record those of a release, unpack it with `git archive`, and run there:

    PYTHONPATH=.:THIS_TREE/tests python -m support.cli.identifiers <QUESTIONS
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator

from backends.doctor.checks.resource import config, constraints
from backends.doctor.examine import judge
from backends.doctor.resources import parse_configuration
from backends.model.cluster import Constraint, ConstraintKind
from backends.model.findings import Report
from backends.model.replace import replace
from support.cli.answers import run_line
from support.doctor.cases import make, resource, vm
from tui.cli.formats.doctor import report_document

_KEYS = frozenset(
    {
        *("cause", "change", "check", "code", "doubt", "effect", "event", "fate", "grade", "kind"),
        *("level", "phase", "reaches", "severity", "stage", "state", "topic", "until", "verdict"),
        "way",
    }
)
_VM = (
    '<primitive id="web1" class="ocf" provider="heartbeat" type="VirtualDomain">'
    '<instance_attributes id="i"><nvpair id="n" name="config" value="/etc/web1.xml"/>'
    "</instance_attributes></primitive>"
)
_ADDRESS = '<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2"/>'
_MOUNT = (
    '<primitive id="images" class="ocf" provider="heartbeat" type="Filesystem">'
    '<instance_attributes id="a"><nvpair id="b" name="directory" value="/vm"/>'
    "</instance_attributes></primitive>"
)
_PREFER = Constraint("cli-prefer-web1", "web1", "alpha", ConstraintKind.PREFER)
_BAN = Constraint("cli-ban-web1-on-bravo", "web1", "bravo", ConstraintKind.BAN)

SITES = {
    "a VM without allow-migrate": (_VM, ()),
    "a VM in a group with its file system": (f'<group id="g">{_MOUNT}{_VM}</group>', ()),
    "a VM in a group with an address": (f'<group id="g">{_ADDRESS}{_VM}</group>', ()),
    "a VM with cli-prefer": (_VM, (_PREFER,)),
    "a VM with cli-ban": (_VM, (_BAN,)),
    "a VM with cli-prefer and cli-ban": (_VM, (_PREFER, _BAN)),
}
"""What the demo lacks, as the resources of a CIB and the constraints of web1."""


def examine_site(name: str) -> Report:
    resources, placed = SITES[name]
    cib = (
        f"<cib><configuration><crm_config/><nodes/><resources>{resources}</resources>"
        "<constraints/></configuration></cib>"
    )
    context = make(vms=[(replace(vm(), constraints=placed), resource())])
    context = replace(context, configuration=parse_configuration(cib.encode()))
    return judge(context, [config.CHECK, constraints.CHECK])


def collect_identifiers(question: str) -> set[str]:
    """Return each as `path=value`. Paths of an event begin with its name."""
    if question in SITES:
        documents = [report_document(examine_site(question).findings, cluster=None)]
    else:
        _, documents = run_line(question)
    found: set[str] = set()
    for document in documents:
        found.update(_walk(document, document.get("event", "")))
    return found


def _walk(value: object, path: str) -> Iterator[str]:
    if isinstance(value, list):
        for each in value:
            yield from _walk(each, f"{path}[]")
    if not isinstance(value, dict):
        return
    if "check" in value:  # The same check of another VM, which is fine, is no substitute.
        path += f"({value['check']}, {value['state']})"
    for key, each in value.items():
        if key in _KEYS and isinstance(each, str):
            yield f"{path}.{key}={each}"
        else:
            yield from _walk(each, f"{path}.{key}")


if __name__ == "__main__":
    for line in sys.stdin.read().splitlines():
        values = sorted(collect_identifiers(line))
        sys.stdout.write(json.dumps({"question": line, "values": values}) + "\n")
