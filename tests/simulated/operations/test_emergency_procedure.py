"""The emergency procedure in docs/safety.md has the commands of vmferry's own abort."""

import re
import shlex
from string import Template

from backends.model.commands import constraint_commands, resource_commands
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.supervising.rescue.plan import plan_rescue
from support.operations.scene import calm, typed
from support.paths import ROOT
from support.workflow_helpers import found


def list_documented_changes(**names):
    page = Template((ROOT / "docs/safety.md").read_text()).safe_substitute(names)
    lines = re.findall(r"^ +((?:crm_resource|virsh) .*)", page, re.M)
    return [shlex.split(line) for line in lines if not re.search("--wait|--locate", line)]


async def test_manual_has_the_commands_of_an_abort_in_their_order():
    async with calm() as backend:
        typed(backend, *constraint_commands.move("web1", "bravo").argv)
        await backend.advance(3)
        vm = found(backend, "web1")
        plan = await plan_rescue(backend, vm, RescueMode.ABORT)
    # Only a maintenance mode with an end date needs on-fail=block beside it.
    needed = (each for each in plan.commands if "on-fail=block" not in each.purpose)
    sent = [[word.replace(resource_commands.HELD, "true") for word in c.argv] for c in needed]
    assert list_documented_changes(VM="web1", DOMAIN=vm.domain, TARGET="bravo") == sent
