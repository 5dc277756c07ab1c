"""Reboot the nodes one after the other."""
