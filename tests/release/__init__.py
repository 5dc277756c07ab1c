"""Runs the suites that CI does not, and remembers what has passed."""
