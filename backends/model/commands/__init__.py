"""The commands that change a cluster, argument by argument.

Sources: crm_resource(8) and crm_standby(8) of Pacemaker 2.1, virsh(1) of libvirt 9. The operator
sees each command before it is sent. Those that are marked as an `Edit` say what a part of a
conditional write does: `cib/editor.py` makes the command of it.
"""
