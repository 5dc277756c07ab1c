"""Workflows that change a cluster: journaled, followed, verified, and resumed if interrupted."""
