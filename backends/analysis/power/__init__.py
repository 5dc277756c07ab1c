"""The observed state of a cluster that is shut down, or on its way there or back."""
