"""Checks of the way from one node's libvirt to another's."""
