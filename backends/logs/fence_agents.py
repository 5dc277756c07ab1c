"""Find the error of a fence agent among the lines of Pacemaker's fencer. Pure.

The fencer logs an agent's output under its process id. Only the line with the result names the
device and the target.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from backends.model.logs import LogLine

RESULTS = "Operation .[a-z]+. "
"""A pattern of `LogRequest` for the lines with a result."""
_RESULT = re.compile(r"Operation '\w+' \[(?P<pid>\d+)] (?!.*returned:? 0\b)")
_STDERR = re.compile(r"(?P<agent>fence_\w+)\[(?P<pid>\d+)] stderr: \[ (?P<text>.*?) ?]")
_DECORATION = re.compile(r"^(\d{4}-[\d-]+ [\d:,.]+ )?(ERROR: ?)?(root:)?(Failed: )?")


def find_device_error(device: str, lines: Sequence[LogLine]) -> str | None:
    """Return what the agent said when this device last failed."""
    return _find_error(rf"(using |device '){re.escape(device)}[' ]", lines)


def find_fencing_error(target: str, lines: Sequence[LogLine]) -> str | None:
    """Return what an agent said when it last failed to fence this node."""
    return _find_error(rf"(targeting |host '){re.escape(target)}[' ]", lines)


def _find_error(subject: str, lines: Sequence[LogLine]) -> str | None:
    for line in sorted(lines, key=lambda line: line.at, reverse=True):
        if (result := _RESULT.match(line.text)) and re.search(subject, line.text):
            parts = (_STDERR.fullmatch(each.text) for each in lines if each.node == line.node)
            own = [part for part in parts if part and part["pid"] == result["pid"]]
            own = [part for part in own if "ERROR" in part["text"]] or own
            texts = filter(None, (_DECORATION.sub("", part["text"].strip()) for part in own))
            if said := "; ".join([*dict.fromkeys(texts)][-3:]):
                return f"{own[0]['agent']}: {said}"
    return None
