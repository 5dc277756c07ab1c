"""Shows the XML of a VM's running domain."""

from __future__ import annotations

from functools import partial

from textual.content import Content

from backends.guest import read_xml
from backends.model.cluster import VM, Cluster
from backends.model.errors import VmferryError
from tui.action import ActionSpec, Scope
from tui.session.runner import NO_VM, ActionRunner
from widgets.base.selection import Selection
from widgets.base.text import escape_control

DOMAIN_XML = ActionSpec(
    "domain_xml",
    "XML",
    "Show the domain's XML, without secrets",
    Scope.VM,
    "X",
    changes=False,
)


class DomainAction:
    def __init__(self, runner: ActionRunner) -> None:
        self._runner = runner

    def suits(self, cluster: Cluster, chosen: Selection) -> bool:
        return cluster.is_live and chosen.vm is not None

    def objection(self, chosen: Selection) -> str | None:
        if why := self._runner.backend.why_unavailable("a domain's XML"):
            return why
        return NO_VM if chosen.vm is None else None

    def begin(self, chosen: Selection) -> None:
        if objection := self.objection(chosen):
            self._runner.warn(objection)
        elif (vm := self._runner.vm_or_warn(chosen)) is not None:
            self._runner.ui.run_in_background("domain", partial(self._show, vm), exclusive=True)

    async def _show(self, vm: VM) -> None:
        try:
            text = await read_xml(self._runner.backend, vm)
        except VmferryError as error:
            self._runner.warn(str(error))
        else:
            lines = "\n".join(map(escape_control, text.splitlines()))
            self._runner.ui.show_text(f"XML of {vm.id} on {vm.node}", Content(lines))
