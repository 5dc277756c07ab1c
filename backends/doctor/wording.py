"""Words the fixes of a finding for the cluster shell of the node where they are typed. Pure."""

from __future__ import annotations

from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import SHELLS
from backends.model.cluster_shell import in_shell, parse_shell
from backends.model.findings import Finding, Fix
from backends.model.replace import replace


def word_fixes(context: CheckContext, finding: Finding) -> Finding:
    """Reword the lines to type. The commands that vmferry would run itself stay as they are."""
    if not finding.fixes:
        return finding
    fixes = tuple(_word_fix(context, fix, fix.node or finding.node) for fix in finding.fixes)
    return replace(finding, fixes=fixes)


def _word_fix(context: CheckContext, fix: Fix, node: str | None) -> Fix:
    shell = parse_shell(context.output(node, SHELLS.name).stdout) if node else context.cluster.shell
    if shell is None or fix.file is not None:
        return fix
    devices = _list_fence_devices(context)
    return replace(fix, lines=tuple(in_shell(line, shell, devices) for line in fix.lines))


@cached_per_context
def _list_fence_devices(context: CheckContext) -> frozenset[str]:
    resources = context.configuration.resources.values()
    return frozenset(each.id for each in resources if each.agent.startswith("stonith:"))
