"""What the scheduler makes of a move: one transition after the other, until none is left."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from lxml import etree

from backends.pacemaker.cib.move_bans import find_rivals, make_ban
from backends.pacemaker.cib.stickiness import lower_stickiness
from support.options.recorded_cluster import Tools

SCRIPT = r"""
older='match($0, / last-rc-change="[0-9]+"/) {
  at = substr($0, RSTART + 17, RLENGTH - 18) - 60
  $0 = substr($0, 1, RSTART + 16) sprintf("%d", at) substr($0, RSTART + RLENGTH - 1)
} { print }'
settle() {
  for _ in 1 2 3 4 5 6 7 8; do
    crm_simulate -x "$CIB_file" -S $fails -G /tmp/graph -O /tmp/next >/dev/null || exit
    fails=
    grep -q '<synapse' /tmp/graph || return 0
    awk "$older" /tmp/next >"$CIB_file"
    printf '\n#%s\n' "$1"; cat /tmp/graph
  done
  printf '\n#restless\n'
}
state() { printf '\n#%s\n' "$1"; cat "$CIB_file"; }
"""
"""`settle` carries out what the scheduler plans, again and again, and prints each transition. The
operation in `fails` fails in the first one. What is done is a minute old in the next:
within one second Pacemaker 3.0 takes an old migration for the newest."""
SETTLE = "settle rest; state end"
CHANGE = "settle moved; state end"
MOVE = """
settle moved; state there
sed -i '/id="the-move/d' "$CIB_file"
settle cleared; state end
"""


FAIL = """
fails="--op-fail $1=1"
settle moved; state end
"""


class Restless(Exception):
    """The scheduler never comes to an end, or its own plan goes round in a circle."""


@dataclass(frozen=True)
class Outcome:
    """What becomes of a VM that is moved, and of the others."""

    arrives: bool
    interrupted: frozenset[str] = frozenset()
    """The VMs whose guests are stopped, whether they are started again or not."""
    leaves_again: bool = False
    """It does not stay on its target once the constraint is gone."""


def settled(tools: Tools, cib: bytes) -> bytes:
    """The CIB once the scheduler has nothing left to do. Raises `Restless`."""
    return _carried_out(tools, SETTLE, cib)[-1][1]


def moved(tools: Tools, cib: bytes, vm: str, node: str, guests: Collection[str]) -> Outcome:
    """Have a VM prefer a node, as a move does, and no longer when all is at rest.

    Raises `Restless`.
    """
    parts = _carried_out(tools, MOVE, _told_to_move(cib, vm, node))
    states = {name: active(data, vm) for name, data in parts if name in ("there", "end")}
    if states["there"] != {node}:
        return Outcome(arrives=False)
    graphs = [data for name, data in parts if name in ("moved", "cleared")]
    interrupted = {guest for data in graphs for guest in _interrupted(data) if guest in guests}
    return Outcome(True, frozenset(interrupted), states["end"] != {node})


def changed(tools: Tools, cib: bytes, guests: Collection[str]) -> frozenset[str]:
    """The VMs whose guests are stopped until this changed CIB is at rest. Raises `Restless`."""
    parts = _carried_out(tools, CHANGE, cib)
    graphs = [data for name, data in parts if name == "moved"]
    found = {guest for data in graphs for guest in _interrupted(data) if guest in guests}
    return frozenset(guest for guest in found if active(cib, guest))


def failed(
    tools: Tools, cib: bytes, vm: str, node: str, operation: str, guests: Collection[str]
) -> frozenset[str]:
    """The VMs whose guests are stopped because this operation of a live migration fails once.

    `operation` as crm_simulate names it: `vm1_migrate_to_0@alpha`. Raises `Restless`.
    """
    parts = _carried_out(tools, FAIL, _told_to_move(cib, vm, node), operation)
    graphs = [data for name, data in parts if name == "moved"]
    found = {guest for data in graphs for guest in _interrupted(data) if guest in guests}
    tries = sum(b'operation="migrate_to"' in data for data in graphs)
    if "_migrate_to_" in operation and tries == 1 and active(parts[-1][1], vm) == {node}:
        found.add(vm)  # it never arrived there, and was stopped on its source
    return frozenset(found)


def _told_to_move(cib: bytes, vm: str, node: str) -> bytes:
    """Each constraint has a line of its own, so that it can be taken out again."""
    root = etree.fromstring(cib)
    constraints = root.find("configuration/constraints")
    assert constraints is not None
    for rival in find_rivals(root, [vm]).get(vm, ()):
        if rival != node:
            constraints.append(make_ban(f"the-move-from-{rival}", vm, rival))
    etree.SubElement(
        constraints, "rsc_location", id="the-move", rsc=vm, node=node, score="INFINITY"
    )
    lower_stickiness(root, [vm])
    etree.indent(root)
    return etree.tostring(root)


def active(cib: bytes, resource: str) -> set[str]:
    """The nodes on which the history says that it was started, and not stopped since."""
    found = set()
    for state in etree.fromstring(cib).iterfind("status/node_state"):
        path = f"lrm/lrm_resources/lrm_resource[@id='{resource}']/lrm_rsc_op[@interval='0']"
        last = max(state.findall(path), key=lambda op: int(op.get("call-id", "0")), default=None)
        absent = last is None or (last.get("operation") == "monitor" and last.get("rc-code") == "7")
        if last is not None and not absent and last.get("operation") not in ("stop", "migrate_to"):
            found.add(state.get("uname", ""))
    return found


def _interrupted(graph: bytes) -> Iterator[str]:
    """The resources that one transition stops or starts without a live migration."""
    operations: dict[str, set[str]] = {}
    for operation in etree.fromstring(graph).iterfind("synapse/action_set/rsc_op"):
        resource = operation.find("primitive")
        assert resource is not None
        operations.setdefault(resource.get("id", ""), set()).add(operation.get("operation", ""))
    for name, done in operations.items():
        if done & {"stop", "start"} and "migrate_to" not in done:
            yield name


def _carried_out(tools: Tools, steps: str, cib: bytes, *words: str) -> list[tuple[str, bytes]]:
    """What the steps printed, by name."""
    answer = tools.run("sh", "-c", SCRIPT + steps, "sh", *words, cib=cib)
    if b"An invalid transition was produced" in answer.stderr:
        raise Restless
    assert answer.exit_status == 0, answer.stderr.decode()
    parts = [part.partition(b"\n") for part in answer.stdout.split(b"\n#")[1:]]
    if any(name == b"restless" for name, _, _ in parts):
        raise Restless
    return [(name.decode(), data) for name, _, data in parts]
