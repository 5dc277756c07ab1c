"""One module per check: its `CHECK` names the `probes` for a node, and their `judge`.

`judge` is pure: its `CheckContext` contains everything that is known.
`docs/development/architecture.md` says how to add a check.
"""
