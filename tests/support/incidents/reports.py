"""Reports of an incident, collected on a node of the lab with the real tools."""

from __future__ import annotations

from pathlib import Path

from lab.node import Node
from support.incidents.truth import Answer

FOLDER = "/tmp/reports"
COLLECTORS = {"crm_report": ("crm_report",), "crmsh": ("crm", "report")}
_FORK = "import multiprocessing; multiprocessing.set_start_method('fork', force=True)"


def mend_crmsh(node: Node) -> None:
    """`crm report` fails by itself under Python 3.14, which no longer forks by default."""
    node.run("sed", "-i", f"1a {_FORK}", "/usr/sbin/crm")


def collect(node: Node, collector: str, since: float) -> Path:
    """Return the archive, which is in the node's `FOLDER`."""
    start = node.run("date", f"--date=@{int(since)}", "+%F %T").strip()
    node.run(*COLLECTORS[collector], "-f", start, f"{FOLDER}/{collector}")
    (archive,) = Path(f"{node.root}{FOLDER}").glob(f"{collector}.tar*")
    return archive


def cause_in(answer: Answer) -> object:
    """Return what `vmferry why --json` has to say the same from each kind of report."""
    chain = [(each["kind"], each["vm"], each["node"]) for each in answer["chain"]]
    return answer["cause"], chain, answer["who"]
