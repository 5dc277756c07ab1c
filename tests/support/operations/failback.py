"""Plans a failback as both front ends do."""

from backends.operations.workflows.failback import find_returns, propose_return
from backends.operations.workflows.former_vms import find_former_vms


async def propose_failback(context, node):
    return await propose_return(context, await find_former_vms(context, node))


async def find_failback(context, node):
    return await find_returns(context, node, (await find_former_vms(context, node)).away)
