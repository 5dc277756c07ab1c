"""Checks of a guest: its CPU, memory, devices and jobs."""
