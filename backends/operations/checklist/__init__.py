"""Turns reports and cluster states into the checklist that both front ends show. Pure."""
