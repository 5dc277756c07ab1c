"""The details of a VM or a node."""
