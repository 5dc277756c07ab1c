"""Every operation, disturbed at every moment, on a simulated cluster and a virtual clock."""
