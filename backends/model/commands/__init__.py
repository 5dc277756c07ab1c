"""The commands that change a cluster, argument by argument.

Sources: crm_resource(8) and crm_standby(8) of Pacemaker 2.1, virsh(1) of libvirt 9. The operator
sees each command before it is sent. Those that are marked as an `Edit` say what a part of a
conditional write does: `cib/editor.py` makes the command of it.
"""

# Until the last callers import from the modules themselves.
# ruff: noqa: F403
from backends.model.commands.cib_commands import *
from backends.model.commands.constraint_commands import *
from backends.model.commands.definition_commands import *
from backends.model.commands.edit_marks import *
from backends.model.commands.guest_commands import *
from backends.model.commands.history_commands import *
from backends.model.commands.node_commands import *
from backends.model.commands.op_commands import *
from backends.model.commands.power_commands import *
from backends.model.commands.resource_commands import *
