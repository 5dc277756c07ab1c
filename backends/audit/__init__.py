"""Whether the cluster survives the loss of each node."""
