"""Reads the JSON of a plan, for the oracle of the search."""

import re

_ALSO_STOPS = re.compile(
    r"if the migration of (.*) fails, Pacemaker (?:also stops|may also stop) the guests? of (.*)"
)
_TOGETHER = re.compile(r"((.*)) migrate at the same time: if one migration fails")


def warned_of(plan: dict, failed: str) -> set[str]:
    """The other guests that may stop if the migration of this VM fails."""
    guests = set()
    for warning in plan.get("warnings", ()):
        if found := _ALSO_STOPS.match(warning) or _TOGETHER.match(warning):
            causes, victims = (re.split(", | and | or ", names) for names in found.groups())
            guests.update(victims if failed in causes else ())
    return guests - {failed}
