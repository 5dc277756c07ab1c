"""Plan and run the start of a cluster that was shut down."""
