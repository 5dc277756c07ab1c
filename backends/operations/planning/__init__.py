"""Make the proposal that the operator confirms. Nothing here changes a cluster."""
