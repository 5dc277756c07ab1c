"""Generated small clusters with a few peculiarities each, for questions about moves."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random

from support.pacemaker.cibs import cib, history, nvpairs, op, vm

NODES = ("alpha", "bravo", "charlie", "delta")
VM = 'type="VirtualDomain" class="ocf" provider="heartbeat"'
DUMMY = 'type="Dummy" class="ocf" provider="pacemaker"'
DEVICE = 'type="fence_dummy" class="stonith"'
SCORES = ("10", "50", "100", "200", "-10", "-100", "INFINITY", "-INFINITY", "-INFINITY")

CONSTRAINTS = (
    "ban", "prefer", "prefer", "rule", "pattern", "together", "apart", "leaning", "order", "set",
    "ticket", "asymmetric", "earlier-move",
)  # fmt: skip
RESOURCES = ("clone", "clone", "few-clones", "cloned-group", "group", "fencing", "orphan")
OPTIONS = ("no-stickiness", "stickiness", "utilization", "health")
OF_NODES = ("standby", "maintenance", "attribute", "leaving", "lost", "pending")
OF_VMS = (
    "own-stickiness", "stopped", "unmanaged", "priority", "not-live", "changed", "template",
    "failed", "fail-count", "probe", "unprobed", "not-started", "migrated", "failed-start",
)  # fmt: skip
PECULIARITIES = (*CONSTRAINTS, *RESOURCES, *OPTIONS, *OF_NODES, *OF_VMS)


@dataclass(frozen=True)
class Cluster:
    cib: bytes
    vms: tuple[str, ...]
    """Those that are to move."""
    nodes: tuple[str, ...]
    peculiarities: tuple[str, ...]


class Draft:
    """A cluster in the making. What it draws depends on its seed alone."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.nodes = NODES[: self.random.randint(2, 4)]
        self.vms = [f"vm{number}" for number in range(1, self.random.randint(4, 10))]
        self.resources: dict[str, str] = {}
        self.constraints: list[str] = []
        self.options: dict[str, str] = {}
        self.defaults = {"resource-stickiness": "100"}
        self.agents = dict.fromkeys(self.vms, VM)
        self.metas = {name: {"allow-migrate": "true"} for name in self.vms}
        self.sets = dict.fromkeys(self.vms, "")
        """More sets of nvpairs of a VM, or of a node."""
        self.sets |= dict.fromkeys(self.nodes, "")
        self.transient: dict[str, dict[str, str]] = {node: {} for node in self.nodes}
        self.states = dict.fromkeys(self.nodes, "")
        self.tickets = ""
        self.histories: dict[str, dict[str, list[str]]] = {node: {} for node in self.nodes}
        self.homes = {name: self.random.choice(self.nodes) for name in self.vms}
        for name, home in self.homes.items():
            self.started(name, (home,))

    def chance(self, likely: float) -> bool:
        return self.random.random() < likely

    def started(self, name: str, where: Sequence[str]) -> None:
        """It runs on these nodes, and was looked for on the others."""
        for node, known in self.histories.items():
            call = 10 + len(known)
            active = node in where
            known[name] = [op(name, "start" if active else "monitor", call, rc=0 if active else 7)]

    def location(self, name: str, resource: str, node: str, score: str) -> None:
        words = f'id="{name}" rsc="{resource}" node="{node}" score="{score}"'
        self.constraints.append(f"<rsc_location {words}/>")

    def order(self, name: str, first: str, then: str, kind: str = "Mandatory") -> None:
        words = f'id="{name}" first="{first}" then="{then}" kind="{kind}"'
        self.constraints.append(f"<rsc_order {words}/>")

    def colocation(self, name: str, one: str, other: str, score: str) -> None:
        words = f'id="{name}" rsc="{one}" with-rsc="{other}" score="{score}"'
        self.constraints.append(f"<rsc_colocation {words}/>")

    def add(self, kind: str, key: str) -> None:
        one, other = self.random.sample(self.vms, 2)
        node = self.random.choice(self.nodes)
        if kind in CONSTRAINTS:
            self.constrain(kind, key, one, other, node)
        elif kind in RESOURCES:
            self.add_resource(kind, key, one, node)
        elif kind in OPTIONS:
            self.set_option(kind, node)
        elif kind in OF_NODES:
            self.change_node(kind, node)
        else:
            self.change_vm(kind, key, one, node)

    def constrain(self, kind: str, key: str, one: str, other: str, node: str) -> None:
        choice = self.random.choice
        match kind:
            case "ban" | "prefer":
                for vm_ in self.random.sample(self.vms, self.random.randint(1, 3)):
                    score = "-INFINITY" if kind == "ban" else choice(SCORES)
                    self.location(f"{key}-{vm_}", vm_, choice(self.nodes), score)
            case "rule":
                self.transient[node]["pingd"] = choice(("0", "100"))
                self.sets[node] += nvpairs("instance_attributes", f"{node}-{key}", {"site": "a"})
                expressions = "".join(
                    f'<expression id="{key}-e{number}" {words}/>'
                    for number, words in enumerate(self.random.sample(self.expressions(node), 2))
                )
                words = f'score="{choice(SCORES)}" boolean-op="{choice(("and", "or"))}"'
                self.constraints.append(
                    f'<rsc_location id="{key}" rsc="{one}"><rule id="{key}-r" {words}>'
                    f"{expressions}</rule></rsc_location>"
                )
            case "pattern":
                words = f'rsc-pattern="^vm[1-3]" node="{node}" score="{choice(SCORES)}"'
                self.constraints.append(f'<rsc_location id="{key}" {words}/>')
            case "together":
                self.colocation(key, one, other, "INFINITY")
            case "apart":
                self.colocation(key, one, other, "-INFINITY")
            case "leaning":
                self.colocation(key, one, other, choice(SCORES[:6]))
            case "order":
                self.order(key, one, other, choice(("Mandatory", "Optional", "Serialize")))
            case "set":
                refs = f'<resource_ref id="{one}"/><resource_ref id="{other}"/>'
                tag = choice(('rsc_order id="{}"', 'rsc_colocation id="{}" score="INFINITY"'))
                self.constraints.append(
                    f'<{tag.format(key)}><resource_set id="{key}-s">{refs}</resource_set>'
                    f"</{tag.split()[0]}>"
                )
            case "ticket":
                words = f'rsc="{one}" ticket="{key}-t" loss-policy="stop"'
                self.constraints.append(f'<rsc_ticket id="{key}" {words}/>')
                granted = choice(("true", "true", "false"))
                self.tickets += f'<ticket_state id="{key}-t" granted="{granted}"/>'
            case "asymmetric":
                self.options["symmetric-cluster"] = "false"
                for vm_ in self.vms:
                    for each in self.nodes:
                        if self.chance(0.8):
                            self.location(f"{key}-{vm_}-{each}", vm_, each, "0")
            case "earlier-move":
                self.location(f"cli-prefer-{one}", one, node, "INFINITY")
                if self.chance(0.3):
                    self.location(f"cli-ban-{other}-on-{node}", other, node, "-INFINITY")

    def expressions(self, node: str) -> list[str]:
        """What a rule may ask of a node."""
        return [
            f'attribute="#uname" operation="eq" value="{node}"',
            f'attribute="#uname" operation="ne" value="{node}"',
            'attribute="site" operation="eq" value="a"',
            'attribute="site" operation="not_defined"',
            'attribute="pingd" operation="defined"',
            'attribute="pingd" operation="lt" value="100" type="number"',
        ]

    def add_resource(self, kind: str, key: str, one: str, node: str) -> None:
        match kind:
            case "clone" | "few-clones" | "cloned-group":
                self.add_clone(kind, key)
            case "group":
                members = (f"{key}-ip", f"{key}-fs")
                for member in members:
                    self.started(member, (self.homes[one],))
                inner = "".join(f'<primitive id="{member}" {DUMMY}/>' for member in members)
                self.resources[key] = f'<group id="{key}">{inner}</group>'
                if self.chance(0.3):
                    self.colocation(f"{key}-c", one, key, "INFINITY")
            case "fencing":
                self.options["stonith-enabled"] = "true"
                self.resources[key] = f'<primitive id="{key}" {DEVICE}/>'
                self.agents[key] = DEVICE
                self.started(key, (node,))
                self.location(f"{key}-l", key, self.random.choice(self.nodes), "-INFINITY")
            case "orphan":
                self.started(key, (node,))

    def add_clone(self, kind: str, key: str) -> None:
        meta = {"interleave": self.random.choice(("true", "false"))}
        most = len(self.nodes)
        if kind == "few-clones":
            most = self.random.randint(1, most)
            meta["clone-max"] = str(most)
        running = [node for node in self.nodes if self.chance(0.95)][:most]
        self.started(f"{key}-a", running)
        inner = f'<primitive id="{key}-a" {DUMMY}/>'
        if kind == "cloned-group":
            self.started(f"{key}-b", running)
            inner = f'<group id="{key}-g">{inner}<primitive id="{key}-b" {DUMMY}/></group>'
        sets = nvpairs("meta_attributes", key, meta)
        self.resources[key] = f'<clone id="{key}">{sets}{inner}</clone>'
        for vm_ in self.random.sample(self.vms, self.random.randint(0, len(self.vms))):
            if self.chance(0.8):
                self.order(f"{key}-o-{vm_}", key, vm_)
            if self.chance(0.5):
                self.colocation(f"{key}-c-{vm_}", vm_, key, "INFINITY")

    def set_option(self, kind: str, node: str) -> None:
        choice = self.random.choice
        match kind:
            case "no-stickiness":
                self.defaults.clear()
            case "stickiness":
                self.defaults["resource-stickiness"] = choice(("1", "INFINITY"))
            case "utilization":
                strategies = ("utilization", "minimal", "balanced", "default")
                self.options["placement-strategy"] = choice(strategies)
                for names, most in ((self.vms, 4), (self.nodes, choice((12, 24, 48)))):
                    for name in names:
                        ram = {"ram": str(self.random.randint(most // 3, most))}
                        self.sets[name] += nvpairs("utilization", name, ram)
            case "health":
                strategies = ("only-green", "migrate-on-red", "none")
                self.options["node-health-strategy"] = choice(strategies)
                self.transient[node]["#health-disk"] = choice(("red", "yellow"))

    def change_node(self, kind: str, node: str) -> None:
        match kind:
            case "standby" | "maintenance":
                value = {kind: self.random.choice(("true", "on", "false"))}
                self.sets[node] += nvpairs("instance_attributes", f"{node}-{kind}", value)
            case "attribute":
                self.transient[node]["pingd"] = "100"
            case "leaving":
                self.transient[node]["shutdown"] = "1795397258"
            case _:
                self.states[node] = kind

    def change_vm(self, kind: str, key: str, one: str, node: str) -> None:
        choice, meta, home = self.random.choice, self.metas[one], self.homes[one]
        match kind:
            case "own-stickiness":
                meta["resource-stickiness"] = choice(("0", "1", "INFINITY", "-5"))
            case "stopped":
                meta["target-role"] = "Stopped"
                if self.chance(0.8):
                    self.started(one, ())
            case "unmanaged":
                meta[choice(("maintenance", "is-managed"))] = choice(("true", "false"))
            case "priority":
                meta["priority"] = "10"
            case "not-live":
                del meta["allow-migrate"]
            case "changed":
                self.sets[one] += nvpairs("instance_attributes", one, {"config": "/new.xml"})
            case "template":
                sticky = nvpairs("meta_attributes", key, {"resource-stickiness": choice("05")})
                self.resources[key] = f'<template id="{key}" {VM}>{sticky}</template>'
                self.agents[one] = f'template="{key}"'
            case "failed":
                task = choice(("monitor", "start", "stop", "migrate_to"))
                entry = op(one, task, 900, rc=1).replace("_last_0", "_last_failure_0")
                entries = self.histories[choice((node, home))].setdefault(one, [])
                # A node records only the last failure of a resource.
                entries[:] = [each for each in entries if "_last_failure_0" not in each]
                entries.append(entry)
            case "failed-start":
                entry = op(one, "start", 5, rc=1).replace("_last_0", "_last_failure_0")
                self.histories[node][one] = [entry, *choice(([], [op(one, "stop", 6)]))]
                self.transient[node][f"fail-count-{one}#start_0"] = "INFINITY"
            case "fail-count":
                count = {f"fail-count-{one}#monitor_10000": choice(("1", "INFINITY"))}
                self.transient[choice((node, home))].update(count)
            case "probe":
                self.histories[node][one] = [op(one, "monitor", 11, rc=choice((5, 2, 0)))]
            case "unprobed":
                self.histories[node].pop(one, None)
            case "not-started":
                self.started(one, ())
            case "migrated" if node != home:
                path = {"source": home, "target": node}
                left = [op(one, "migrate_to", 500, **path)]
                if self.chance(0.7):
                    left.append(op(one, "stop", 501))
                    self.histories[node][one] = [op(one, "migrate_from", 400, **path)]
                else:  # the target has not answered yet
                    left.insert(0, op(one, "start", 499))
                self.histories[home][one] = left

    def written(self) -> bytes:
        for name in self.vms:
            agent = self.agents[name]
            text = vm(name, self.metas[name], attributes=agent)
            self.resources[name] = text.replace("<operations>", f"{self.sets[name]}<operations>")
        names = self.random.sample(sorted(self.resources), len(self.resources))
        sticky = nvpairs("meta_attributes", "defaults", self.defaults) if self.defaults else ""
        tickets = f"<tickets>{self.tickets}</tickets>" if self.tickets else ""
        text = cib(
            "".join(self.resources[name] for name in names),
            constraints="".join(self.constraints),
            options=self.options,
            rsc_defaults=sticky,
            status=tickets + "".join(map(self.state, range(len(self.nodes)))),
            nodes=self.nodes,
            schema="none",
        ).decode()
        for number, node in enumerate(self.nodes, 1):
            element = f'<node id="{number}" uname="{node}">'
            text = text.replace(element, element + self.sets[node])
        return text.encode()

    def state(self, index: int) -> str:
        node, number = self.nodes[index], index + 1
        text = history(number, node, **self.histories[node])
        for name in self.histories[node]:
            if not name.startswith("vm"):
                agent = self.agents.get(name, DUMMY)
                text = text.replace(f'id="{name}" {VM}', f'id="{name}" {agent}')
        if self.transient[node]:
            sets = nvpairs("instance_attributes", f"t{number}", self.transient[node])
            attributes = f'<transient_attributes id="{number}">{sets}</transient_attributes>'
            text = text.replace("</node_state>", f"{attributes}</node_state>")
        if self.states[node] == "lost":
            return text.replace('in_ccm="true" crmd="online"', 'in_ccm="false" crmd="offline"')
        if self.states[node] == "pending":
            return text.replace('join="member"', 'join="pending"')
        return text


def cluster(seed: int, *always: str) -> Cluster:
    """`always`: peculiarities that it has besides those that it draws."""
    draft = Draft(seed)
    count = draft.random.choice((0, 1, 1, 2, 2, 3, 4, 6))
    peculiarities = (
        *always,
        *draft.random.sample([p for p in PECULIARITIES if p not in always], count),
    )
    for number, kind in enumerate(peculiarities):
        draft.add(kind, f"x{number}")
    moving = draft.random.sample(draft.vms, draft.random.choice((1, 1, 1, 2)))
    return Cluster(draft.written(), tuple(moving), draft.nodes, peculiarities)
