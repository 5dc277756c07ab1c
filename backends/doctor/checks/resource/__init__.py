"""Checks of a VM's resource, and of the cluster's options."""
