"""What vmferry has begun on a cluster, kept on disk so that it can be finished."""
