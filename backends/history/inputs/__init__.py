"""The scheduler's recorded inputs, and what else the nodes remember."""
