"""Move VMs to a node, singly or in a queue."""
