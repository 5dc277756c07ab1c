"""Say what keeps uneven nodes from being balanced, and how to cure it. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Mapping

from msgspec import Struct

from backends.analysis.moves.balance import find_most_loaded, list_candidates
from backends.model.cluster import VM, Cluster
from backends.model.cluster_shell import in_shell
from backends.model.commands import resource_commands
from backends.model.plan import Verdict
from backends.model.text import some_of, with_reason

_SET_DEFAULT = "crm_attribute --type rsc_defaults --name resource-stickiness --update 100"


class NoBalance(Struct, frozen=True):
    why: str
    fix: str | None = None


def explain_imbalance(cluster: Cluster, obstacles: Mapping[str, NoBalance]) -> NoBalance:
    """Name the main obstacle. `obstacles`: those that the planner has met, by VM."""
    # The planner tries the most useful move first.
    main = next(iter(obstacles.values()), None) or _explain_lack_of_candidates(cluster)
    return NoBalance(f"the nodes are unbalanced, but {main.why}", main.fix)


def explain_verdict(cluster: Cluster, verdict: Verdict) -> NoBalance:
    """Say why a balance does not make this move."""
    name = verdict.vms[0]
    vm = cluster.vm(name)
    if verdict.returns_to and vm is not None and vm.stickiness == 0:
        why = f"Pacemaker would move {name} away again, because it has no resource-stickiness"
        return NoBalance(why, _advise_on_stickiness(cluster, name))
    if verdict.returns_to:
        why = f"Pacemaker would move {name} back to {verdict.returns_to}"
        return NoBalance(why, f"lower the score shown by {_quote_command('why', name)}")
    why = with_reason(f"{name} cannot move to {verdict.node}", next(iter(verdict.reasons), None))
    if verdict.expected_failures:
        return NoBalance(why, f"see {_quote_command('doctor', '--vm', name)}")
    return NoBalance(why, f"see {_quote_command('preview', name)}")


def _advise_on_stickiness(cluster: Cluster, name: str) -> str:
    if any(vm.stickiness for vm in cluster.vms):  # This VM may override the default.
        line = in_shell(
            str(resource_commands.set_meta(name, "resource-stickiness", "100")), cluster.shell
        )
    else:
        line = _SET_DEFAULT
    return f"set a stickiness higher than any node preference, for example with `{line}`"


def _explain_lack_of_candidates(cluster: Cluster) -> NoBalance:
    node = find_most_loaded(cluster)
    candidates = list_candidates(cluster)
    fixed = [vm for vm in cluster.vms if vm.node == node and not candidates.get(vm.id)]
    if not fixed:
        return NoBalance(f"no VM on {node} both fits on another node and would improve the balance")
    if names := [vm.id for vm in fixed if vm.live_migration.possible is False]:
        fix = f"{_quote_command('fix', names[0])} prepares a VM for live migration"
        return NoBalance(f"{some_of(names)} on {node} cannot migrate live", fix)
    if names := [vm.id for vm in fixed if vm.constraints]:
        clear = _quote_command("clear", names[0])
        fix = f"keep those that are intentional; {clear} removes that VM's preferred node and bans"
        return NoBalance(f"bans or preferences keep {some_of(names)} on {node}", fix)
    return _explain_fixed(fixed[0])


def _explain_fixed(vm: VM) -> NoBalance:
    if vm.group is not None:
        why = f"{vm.id} moves only with its group {vm.group}"
        return NoBalance(why, "move it with `vmferry migrate`")
    reason = next((each.reason for each in vm.obstacles if each.node != vm.node), None)
    why = with_reason(f"{vm.id} cannot freely leave {vm.node}", reason)
    return NoBalance(why, f"see {_quote_command('preview', vm.id)}")


def _quote_command(*words: str) -> str:
    return f"`vmferry {shlex.join(words)}`"
