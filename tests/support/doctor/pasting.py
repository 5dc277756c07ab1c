"""The advice of `doctor --json`, as an administrator of Debian would paste it."""

import shlex


def list_steps(findings):
    """Return the node and the script of each fix, once. Lines for a file are appended to it."""
    steps = dict.fromkeys(
        (fix["node"] or "alpha", fix["file"], "\n".join(fix["lines"]))
        for finding in findings
        for fix in finding["cures"]
        if fix["family"] in ("any", "debian")
    )
    return [
        (node, f"echo {shlex.quote(text)} >>{shlex.quote(file)}" if file else text)
        for node, file, text in steps
    ]
