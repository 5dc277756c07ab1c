"""A cluster on paper, whose past is recorded as Pacemaker records it.

The real scheduler decides on each input, and its transition is carried out."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path

from lxml import etree

from support.history.recorded_histories import Past

TOOK_S = {"start": 2.0, "stop": 5.0, "migrate_to": 20.0, "migrate_from": 1.0}
_ACTION = re.compile(r"\* Resource action: (\S+)\s+(\w+)(?:=(\d+))? on (\S+)")
_DC = "alpha"
BEGAN = 1_797_000_000


def nvpairs(tag: str, name: str, values: Mapping[str, str]) -> str:
    pairs = "".join(
        f'<nvpair id="{name}-{key}" name="{key}" value="{value}"/>' for key, value in values.items()
    )
    return f'<{tag} id="{name}">{pairs}</{tag}>' if values else ""


def vm(
    name: str, meta: Mapping[str, str] | None = None, utilization: Mapping[str, str] | None = None
) -> str:
    own = {"allow-migrate": "true", **(meta or {})}
    return (
        f'<primitive id="{name}" class="ocf" provider="heartbeat" type="VirtualDomain">'
        + nvpairs("instance_attributes", f"{name}-p", {"config": f"/vms/{name}.xml"})
        + nvpairs("meta_attributes", f"{name}-m", own)
        + nvpairs("utilization", f"{name}-u", utilization or {})
        + f'<operations><op id="{name}-monitor" name="monitor" interval="10s" timeout="30s"/>'
        f'<op id="{name}-stop" name="stop" interval="0s" timeout="90s"/>'
        "</operations></primitive>"
    )


def dummy(name: str) -> str:
    """A resource that is no VM."""
    return (
        f'<primitive id="{name}" class="ocf" provider="pacemaker" type="Dummy"><operations>'
        f'<op id="{name}-monitor" name="monitor" interval="10s"/></operations></primitive>'
    )


def _put(own: etree._Element, name: str, value: str | None) -> None:
    for pair in own.findall("nvpair"):
        if pair.get("name") == name:
            own.remove(pair)
    if value is not None:
        words = {"id": f"{own.get('id')}-{name}", "name": name, "value": value}
        etree.SubElement(own, "nvpair", words)


class Recorder:
    """`at`: the clock of the cluster, in epoch seconds."""

    def __init__(
        self,
        base: Path,
        resources: str,
        constraints: str = "",
        options: Mapping[str, str] | None = None,
        nodes: Iterable[str] = ("alpha", "bravo", "charlie"),
        capacity: Mapping[str, str] | None = None,
        tickets: Iterable[str] = (),
    ) -> None:
        self.nodes, self.at, self._base = tuple(nodes), float(BEGAN), base
        (base / "work").mkdir()
        (base / "nodes").mkdir()
        self._site = Past(base / "nodes", {}, self.nodes)
        self._count = 0
        self._starts: dict[str, tuple[tuple[float, str], float]] = {}
        self._stops: dict[str, tuple[tuple[float, str], float]] = {}
        self.dc = _DC
        settings = {"dc-version": "2.1.5", "stonith-enabled": "true", **(options or {})}
        members = "".join(
            f'<node id="{n}" uname="{x}"><instance_attributes id="nodes-{n}"/>'
            f"{nvpairs('utilization', f'nodes-{n}-u', capacity or {})}</node>"
            for n, x in enumerate(self.nodes, 1)
        )
        states = "".join(
            f'<node_state id="{n}" uname="{x}" in_ccm="true" crmd="online" join="member" '
            f'expected="member"><lrm id="{n}"><lrm_resources/></lrm></node_state>'
            for n, x in enumerate(self.nodes, 1)
        )
        self.cib = etree.fromstring(
            '<cib crm_feature_set="3.11.0" validate-with="pacemaker-3.7" admin_epoch="0" epoch="1" '
            'num_updates="0" have-quorum="1" update-user="root" update-client="cibadmin" '
            'update-origin="alpha"><configuration><crm_config>'
            f"{nvpairs('cluster_property_set', 'cib-bootstrap-options', settings)}</crm_config>"
            f"<nodes>{members}</nodes><resources>"
            '<primitive id="fencing" class="stonith" type="external/ssh"/>'
            f"{resources}</resources><constraints>{constraints}</constraints></configuration>"
            f"<status>{states}</status></cib>"
        )
        for each in tickets:
            self.ticket(each, granted=True)
        self.run()
        self.rest()
        self.run()
        self.rest()

    # what happens to it
    def rest(self, seconds: float = 900.0) -> None:
        self.at += seconds

    def wrote(
        self, user: str = "carl", client: str = "crm_resource", origin: str = "bravo"
    ) -> None:
        """Somebody has changed the configuration."""
        words = {"update-user": user, "update-client": client, "update-origin": origin}
        self.cib.attrib.update({"epoch": str(int(self.cib.get("epoch", "0")) + 1), **words})

    def find(self, path: str) -> etree._Element:
        found = self.cib.find(path)
        assert found is not None, path
        return found

    def set(self, where: str, name: str, value: str | None) -> None:
        """Set a value in the set with this id."""
        _put(self.find(f".//*[@id='{where}']"), name, value)

    def state(self, node: str) -> etree._Element:
        return self.find(f"status/node_state[@uname='{node}']")

    def attribute(self, node: str, name: str, value: str) -> None:
        """A transient attribute."""
        state = self.state(node)
        number = state.get("id", "")
        own = state.find("transient_attributes/instance_attributes")
        if own is None:
            above = etree.SubElement(state, "transient_attributes", {"id": number})
            own = etree.SubElement(above, "instance_attributes", {"id": f"status-{number}"})
        _put(own, name, value)  # its id may be that of another set

    def hour(self, hour: int) -> float:
        """The next time that the clock shows this hour, in UTC."""
        today = self.at - self.at % 86_400 + hour * 3600
        return today if today > self.at else today + 86_400

    def ticket(self, name: str, *, granted: bool) -> None:
        above = self.find("status")
        tickets = above.find("tickets")
        if tickets is None:
            tickets = etree.SubElement(above, "tickets")
        for old in tickets.findall(f"ticket_state[@id='{name}']"):
            tickets.remove(old)
        words = {"id": name, "granted": str(granted).lower(), "standby": "false"}
        etree.SubElement(tickets, "ticket_state", words)

    def quorum(self, has: bool) -> None:
        self.cib.set("have-quorum", str(int(has)))

    def add_constraint(self, xml: str) -> None:
        self.find("configuration/constraints").append(etree.fromstring(xml))

    def ban(self, resource: str, node: str) -> None:
        """As `crm_resource --ban` does it."""
        words = f'rsc="{resource}" role="Started" node="{node}" score="-INFINITY"'
        self.add_constraint(f'<rsc_location id="cli-ban-{resource}-on-{node}" {words}/>')
        self.wrote()

    def standby(self, node: str) -> None:
        self.set(f"nodes-{self.nodes.index(node) + 1}", "standby", "on")
        self.wrote()

    def cleaned_up(self, resource: str, node: str) -> None:
        """As `crm_resource --cleanup` leaves it: without history and failures, and probed again."""
        state = self.state(node)
        for each in state.findall(f".//lrm_resource[@id='{resource}']"):
            for operation in each:
                each.remove(operation)
        for pair in state.findall("transient_attributes//nvpair"):
            if f"-{resource}#" in pair.get("name", ""):
                pair.getparent().remove(pair)

    def shuts_down(self, node: str) -> None:
        """Somebody stops its Pacemaker: its resources leave it, and then it leaves."""
        self.attribute(node, "shutdown", str(int(self.at)))
        self.run()
        self.goes(node, properly=True)

    def goes(self, node: str, *, properly: bool = False) -> None:
        words = {"in_ccm": "false", "crmd": "offline", "join": "down"}
        self.state(node).attrib.update({**words, "expected": "down" if properly else "member"})
        if properly:
            for part in list(self.state(node)):
                self.state(node).remove(part)

    def returns(self, node: str) -> None:
        state = self.state(node)
        for part in list(state):
            state.remove(part)
        words = {"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"}
        state.attrib.update(words)
        lrm = etree.SubElement(state, "lrm", {"id": state.get("id", "")})
        etree.SubElement(lrm, "lrm_resources")

    def monitor_fails(self, resource: str, node: str, rc: int = 7, reason: str = "") -> None:
        """A recurring monitor finds a resource failed, and the failure is counted."""
        own = self.find(
            f"status/node_state[@uname='{node}']/lrm/lrm_resources/lrm_resource[@id='{resource}']"
        )
        (known,) = [o for o in own if o.get("operation") == "monitor" and o.get("interval") != "0"]
        key = f"9:{self._count}:0:0"
        known.attrib.update(
            {
                "rc-code": str(rc),
                "transition-key": key,
                "transition-magic": f"0:{rc};{key}",
                "last-rc-change": str(int(self.at)),
                "call-id": str(int(known.get("call-id", "0")) + 50),
                "exec-time": "100",
                "exit-reason": reason,
            }
        )
        again = etree.fromstring(etree.tostring(known))
        again.set("id", f"{resource}_last_failure_0")
        own.append(again)
        self.at += 0.2
        self.attribute(node, f"fail-count-{resource}#monitor_10000", "1")
        self.attribute(node, f"last-failure-{resource}#monitor_10000", str(int(self.at)))

    # what Pacemaker does
    def run(
        self, *, recorded: bool = True, fails: Mapping[str, str] | None = None, **took_s: float
    ) -> str:
        """Record the input and carry the transition out. Returns what the scheduler decided.

        `recorded`: an input like the last one is not. `fails`: the operations that fail, in the
        form of `crm_simulate --op-fail`, with their exit reasons.
        """
        self.cib.set("num_updates", str(int(self.cib.get("num_updates", "0")) + 1))
        self.cib.set("dc-uuid", str(self.nodes.index(self.dc) + 1))
        self.cib.set("execution-date", str(int(self.at)))
        text = etree.tostring(self.cib)
        if recorded:
            self._count += 1
            self._site.put(self.dc, f"pe-input-{self._count}.bz2", text, self.at)
        work = self._base / "work"
        (work / "in.xml").write_bytes(text)
        (work / "out.xml").unlink(missing_ok=True)
        words = (
            *("crm_simulate", "-S", "-x", str(work / "in.xml"), "-O", str(work / "out.xml")),
            *(f"--op-fail={each}" for each in fails or ()),
        )
        told = subprocess.run(
            words, env={"CIB_shadow_dir": str(work), "PATH": "/usr/sbin:/usr/bin"},
            capture_output=True, text=True, check=True,
        ).stdout  # fmt: skip
        self._carried_out(etree.parse(work / "out.xml").getroot(), told, {**TOOK_S, **took_s})
        for each, reason in (fails or {}).items():
            self._failed(each, reason)
        return told.partition("Transition Summary:")[2].partition("Executing Cluster")[0]

    def _failed(self, which: str, reason: str) -> None:
        """What crm_simulate leaves out of a failure: its reason, its time, and that a failed start
        counts for good."""
        operation, _, rc = which.rpartition("=")
        key, _, node = operation.partition("@")
        known = self.state(node).findall(f".//lrm_rsc_op[@operation_key='{key}'][@rc-code='{rc}']")
        at = min(each.get("last-rc-change", "") for each in known)
        for each in known:
            each.attrib.update({"exit-reason": reason, "last-rc-change": at})
        if "_start_" in key:
            self.attribute(node, f"fail-count-{key.replace('_start_', '#start_')}", "INFINITY")

    def _carried_out(self, after: etree._Element, told: str, took_s: Mapping[str, float]) -> None:
        """Give each new operation its time: they run one after the other."""
        times: dict[tuple[str, str, str, str], tuple[float, float]] = {}
        now = self.at + 0.1
        for line in told.partition("Executing Cluster Transition:")[2].splitlines():
            if (found := _ACTION.search(line)) is not None:
                resource, task, interval, node = found.groups()
                length = took_s.get(task, 0.1)
                times[node, resource.partition(":")[0], task, interval or "0"] = now, length
                if task == "stop":
                    self._stops[resource] = (self.at, node), now
                now += length
                if task == "start":
                    self._starts[resource] = (self.at, node), now
        for state in after.iterfind("status/node_state"):
            if state.get("in_ccm") == "false":
                state.attrib.update({"expected": "down", "join": "down"})
            for resource in state.iter("lrm_resource"):
                name = resource.get("id", "").partition(":")[0]
                for op in resource:
                    key = (state.get("uname", ""), name, op.get("operation", ""))
                    if "_last_failure_" in op.get("id", ""):
                        continue
                    if (time := times.get((*key, op.get("interval", "0")))) is not None:
                        op.set("last-rc-change", str(int(time[0])))
                        op.set("exec-time", str(int(1000 * time[1])))
        for element in after.iter():
            element.text = element.tail = None
        self.cib = after
        self.at = now

    def started(self, resource: str) -> float:
        """When its last start had ended."""
        return self._starts[resource][1]

    def stopped(self, resource: str, decided: float) -> float:
        """When its last stop began. If the same decision started it again on that node, Pacemaker
        does not keep that, and the time of the decision counts."""
        where, at = self._stops[resource]
        return decided if self._starts[resource][0] == where else at

    def end(self) -> Past:
        """The nodes, with all that they have recorded."""
        self.cib.attrib.pop("execution-date", None)
        self._site.present = etree.tostring(self.cib)
        return self._site
