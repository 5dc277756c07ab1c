"""Shut the whole cluster down, and start it again."""
