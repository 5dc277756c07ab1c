"""What all commands share that change a cluster."""
