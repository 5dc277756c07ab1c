"""Plan a shutdown of the cluster, and run one that has no deadline."""
