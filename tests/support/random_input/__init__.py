"""Seeded random input for the app, on a simulated cluster and a virtual clock."""
