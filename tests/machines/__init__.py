"""Two emulated machines with systemd and shared storage: see docs/development/lab.md."""
