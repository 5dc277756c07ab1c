"""Move all VMs off a node, and put it into standby."""
