"""pytest plugin: deselects what `make test` leaves to `THOROUGH=1`.

- `@pytest.mark.thorough` leaves out the whole test.
- `@pytest.mark.quick_cases("board", "list")` keeps the cases whose id contains one of these words.
- `@pytest.mark.quick_cases(every=3)` keeps the first case, the fourth, and so on.
"""

from __future__ import annotations

import pytest

from support.sizes import IS_QUICK


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not IS_QUICK:
        return
    cases_by_test: dict[str, list[pytest.Item]] = {}
    for item in items:
        cases_by_test.setdefault(item.nodeid.partition("[")[0], []).append(item)
    kept = set()
    for cases in cases_by_test.values():
        kept.update(_select_cases(cases))
    config.hook.pytest_deselected(items=[item for item in items if item not in kept])
    items[:] = [item for item in items if item in kept]


def _select_cases(cases: list[pytest.Item]) -> list[pytest.Item]:
    """Return the cases of one test that the quick run tries."""
    marker = cases[0].get_closest_marker("quick_cases")
    if marker is None:
        return [case for case in cases if not case.get_closest_marker("thorough")]
    if "every" in marker.kwargs:
        return cases[:: marker.kwargs["every"]]
    named = []
    for case in cases:
        case_id = case.name.partition("[")[2]
        if any(word in case_id for word in marker.args):
            named.append(case)
    # A test must not drop out unnoticed when its cases are renamed.
    return named or cases
