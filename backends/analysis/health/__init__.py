"""Judgements about the cluster's health: problems, events and restarts."""
