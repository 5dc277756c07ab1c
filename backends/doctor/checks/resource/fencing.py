"""Whether each node that may have to be fenced has a fence device in use.

Pacemaker does not use a device that is disabled or banned from every node.
"""

from __future__ import annotations

from collections.abc import Iterator

from backends.doctor.check import Check
from backends.doctor.context import CheckContext
from backends.doctor.resources import Resource
from backends.model import commands
from backends.model.cluster import NodeKind
from backends.model.findings import Effect, Finding, Fix, State, Topic
from backends.pacemaker.cib.fencing import by_watchdog, targets_of
from backends.pacemaker.config.options import STARTS_UNFENCED
from backends.pacemaker.xml import truth

_CHECK = "fencing"
_NEVER = "the VMs of a lost node are never started again"
_ADD = Fix(("add a stonith resource for each node: see stonith_admin --list-installed",))


def judge(context: CheckContext) -> Iterator[Finding]:
    yield from _judge_requires(context)
    yield from _judge_startup(context)
    options = context.configuration.options
    devices = [
        each
        for each in context.configuration.resources.values()
        if each.agent.startswith("stonith:")
    ]
    used = [device for device in devices if _in_use(context, device)]
    if context.configuration.fences is None:
        seen = "whether fencing is on depends on a rule that only Pacemaker can evaluate"
        yield Finding(Topic.RESOURCE, _CHECK, State.UNKNOWN, seen)
    elif context.configuration.fences is False:
        why = "the VMs of a lost node are started a second time while they may still run there"
        on = Fix(("crm_attribute --type crm_config --name stonith-enabled --update true",))
        yield Finding(
            Topic.RESOURCE,
            _CHECK,
            State.WRONG,
            "fencing is off",
            why,
            fixes=(_ADD, on),
            effect=Effect.NONE,
        )
    elif by_watchdog(options):
        names = ", ".join(["by watchdog", *(device.id for device in used)])
        yield Finding(Topic.RESOURCE, _CHECK, State.OK, f"on: {names}")
    elif not devices:
        seen = "fencing is on, but no fence device is configured"
        yield Finding(
            Topic.RESOURCE, _CHECK, State.WRONG, seen, _NEVER, fixes=(_ADD,), effect=Effect.NONE
        )
    elif not used:
        names = ", ".join(device.id for device in devices)
        seen = f"no fence device is in use; disabled, or banned from every node: {names}"
        fixes = tuple(map(_enable, devices))
        yield Finding(
            Topic.RESOURCE, _CHECK, State.WRONG, seen, _NEVER, fixes=fixes, effect=Effect.NONE
        )
    else:
        yield from _covered(context, used)
        idle = [device for device in devices if device not in used]
        if idle:
            seen = f"disabled, or banned from every node: {', '.join(device.id for device in idle)}"
            why = f"Pacemaker does not fence with {'them' if len(idle) > 1 else 'it'}"
            fixes = tuple(map(_enable, idle))
            yield Finding(Topic.RESOURCE, _CHECK, State.WARNING, seen, why, fixes=fixes)


def _judge_startup(context: CheckContext) -> Iterator[Finding]:
    said = context.configuration.options.get("startup-fencing")
    if context.configuration.fences and truth(said) is False:
        off = "crm_attribute --type crm_config --name startup-fencing --delete"
        yield Finding(
            Topic.RESOURCE,
            "startup-fencing",
            State.WARNING,
            f"startup-fencing is {said}",
            "a node that has not been seen since the cluster started is never fenced, though VMs "
            "may run there: they are started a second time",
            fixes=(Fix((off,)),),
        )


def _judge_requires(context: CheckContext) -> Iterator[Finding]:
    """Without `requires=fencing`, the start of a VM elsewhere waits for no fencing of the node that
    was lost with it (the graphs of crm_simulate 2.1.5)."""
    for vm, resource in context.vms:
        said = resource.meta.get("requires", "")
        if context.configuration.fences and said.lower() in STARTS_UNFENCED:
            yield Finding(
                Topic.RESOURCE,
                "requires",
                State.WRONG,
                f"requires is {said}",
                "when its node is lost it is started elsewhere before that node is fenced, and two "
                "guests write to its disks",
                vm=vm.id,
                fixes=Fix.of(commands.set_meta(vm.id, "requires", "fencing")),
                effect=Effect.NONE,
            )


def _covered(context: CheckContext, used: list[Resource]) -> Iterator[Finding]:
    listed = {device.id: targets_of(device.parameters, device.agent) for device in used}
    alone = False
    for node in context.cluster.nodes:
        if node.kind is NodeKind.GUEST or any(
            hosts is None or node.name in hosts for hosts in listed.values()
        ):
            continue
        alone = True
        yield Finding(
            Topic.RESOURCE,
            _CHECK,
            State.WRONG,
            f"no fence device covers it; {'; '.join(map(_named, used))}",
            "if it is lost, it cannot be fenced, and its VMs are never started again",
            node.name,
            fixes=(_ADD,),
            effect=Effect.NONE,
        )
    if not alone:
        yield Finding(Topic.RESOURCE, _CHECK, State.OK, f"on: {', '.join(listed)}")


def _named(device: Resource) -> str:
    targets = ", ".join(sorted(targets_of(device.parameters, device.agent) or ())) or "no node"
    return f"{device.id} covers {targets}"


def _in_use(context: CheckContext, device: Resource) -> bool:
    role = device.meta.get("target-role", "started").lower()
    barred = context.configuration.barred.get(device.id, frozenset())
    members = {node.name for node in context.cluster.nodes if node.kind is NodeKind.MEMBER}
    return role != "stopped" and (not members or not members <= barred)


def _enable(device: Resource) -> Fix:
    return Fix((f"crm_resource --resource {device.id} --meta --delete-parameter target-role",))


CHECK = Check(Topic.RESOURCE, _CHECK, judge, on_every_node=(_CHECK,))
