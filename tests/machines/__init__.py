"""Two emulated machines with a kernel, systemd and shared storage: see docs/testing.md."""
