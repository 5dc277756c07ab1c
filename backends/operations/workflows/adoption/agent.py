"""Whether the nodes have the resource agent, and why its probes have failed."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Sequence

from backends.backend import Backend
from backends.doctor.context import CheckContext
from backends.journal.intents import AdoptionIntent
from backends.logs.failures import explain_failures
from backends.model.cluster import VM, Failure, Operation
from backends.model.distribution import Distribution, Package, advise_install
from backends.model.errors import Refused
from backends.model.failures import cite
from backends.model.findings import NO_ANSWER, Probe
from backends.model.text import all_of

AGENT = "resource agent"
"""The name of the probe."""
_LOOK = r"""
cd /usr/lib/ocf/resource.d && [ -d pacemaker ] || exit 1
case $(ls -dL -- "$1" 2>&1) in *'No such file'*) echo missing ;; esac
"""
"""Without Pacemaker's own agents in that folder, it was built to look elsewhere."""
_STOCK_AGENT = "ocf:heartbeat:VirtualDomain"
_RUNNING, _NOT_INSTALLED, _NOT_RUNNING = 0, 5, 7


async def require_agent(
    backend: Backend, context: CheckContext, intent: AdoptionIntent, hosts: Collection[str]
) -> tuple[str, ...]:
    """Raise `Refused` if the resource agent is missing on the running guest's node, or on all
    nodes. Return a warning if only other nodes lack it. A node that does not answer is left to
    Pacemaker's probe."""
    agent = context.configuration.resources[intent.name].agent
    if not agent.startswith("ocf:"):
        return ()
    path = agent.removeprefix("ocf:").replace(":", "/")
    probe = Probe(AGENT, f"set -- {shlex.quote(path)}{_LOOK}")
    answers = await backend.examine(dict.fromkeys(hosts, (probe,)))
    lacking = [n for n in answers if answers[n].outputs.get(AGENT, NO_ANSWER).lines == ["missing"]]
    if not lacking:
        return ()
    what = f"the resource agent {agent} is not installed on {all_of(lacking)}"
    fix = _advise_installing(agent, {context.distribution(node) for node in lacking})
    misses_guest = intent.is_running and intent.node in lacking
    if misses_guest or len(lacking) == len(hosts):
        raise Refused(what, fix=fix)
    return (f"{what}, so {intent.name} cannot run there; {fix}",)


def _advise_installing(agent: str, distributions: Collection[Distribution | None]) -> str:
    """Say how to get the agent, with the package if all nodes have the same distribution."""
    if agent != _STOCK_AGENT:
        return "install it there, or choose another with --agent"
    common = next(iter(distributions)) if len(distributions) == 1 else None
    return f"{advise_install(Package.VIRTUAL_DOMAIN, common)} there"


async def explain_disagreement(backend: Backend, vm: VM, guest_on: Sequence[str]) -> Refused:
    """Return the refusal for Pacemaker's probes that have failed, or contradict libvirt on where
    the guest runs. Call this before the resource is deleted, since its failures go with it."""
    failed = {each.node: each for each in vm.history if _has_failed(each)}
    failures = [_to_failure(vm, each) for each in failed.values()]
    if not failures:
        state = "failed" if vm.failed else "running"
        return Refused(
            f"Pacemaker and libvirt disagree; Pacemaker found the VM {state} on "
            f"{all_of(vm.nodes or ['no node'])}, but libvirt runs it on "
            f"{all_of(guest_on or ['no node'])}",
            fix="see `vmferry logs` for the resource agent's messages",
        )
    errors = await explain_failures(backend, failures)
    fix = "fix that error, then try again"
    if lacking := [each.node for each in failures if each.rc == _NOT_INSTALLED]:
        fix = f"install the resource agent and the programs that it needs on {all_of(lacking)}"
    texts = (
        f"Pacemaker's probe failed on {each.operation.node} "
        f"({cite(each.message or each.operation.reason, vm.id)})"
        for each in errors
    )
    return Refused("; ".join(texts), fix=fix)


def _has_failed(probe: Operation) -> bool:
    """Return whether a probe has ended with neither "running" nor "not running" as its result."""
    is_conclusive = probe.status == 0 and probe.rc in (_RUNNING, _NOT_RUNNING)
    return not (probe.pending or is_conclusive)


def _to_failure(vm: VM, probe: Operation) -> Failure:
    """Return a failed probe as a `Failure`, whose cause can be looked up in the logs."""
    result = "not installed" if probe.rc == _NOT_INSTALLED else f"exit code {probe.rc}"
    return Failure(vm.id, probe.node, probe.task, probe.rc, probe.exit_reason or result, probe.at)
