"""Every option of Pacemaker and of VirtualDomain has a row in the documentation."""

from __future__ import annotations

from collections import Counter

import pytest

from lab import releases
from support.options import table
from support.options.known_options import known, metadata
from support.paths import TESTS

SAMPLES = TESTS / "samples/metadata"
TREATMENTS = ("follows", "shows", "refuses", "no effect")


def sampled(release: str) -> dict[str, bytes]:
    return {path.stem: path.read_bytes() for path in (SAMPLES / release).iterdir()}


def assert_complete(samples: dict[str, bytes]) -> None:
    listed = {(row.kind, row.name) for row in table.rows()}
    wanted = {(kind, name) for kind, names in known(samples).items() for name in names}
    missing = sorted(wanted - listed)
    assert not missing, f"docs/development/options.md has no row for: {missing}"


@pytest.mark.parametrize("release", releases.RELEASES)
def test_every_option_of_a_release_has_a_row(release: str) -> None:
    samples = sampled(release)
    assert {"cluster", "operation", "parameter"} <= known(samples).keys()
    assert_complete(samples)


@pytest.mark.lab
def test_every_option_of_the_pacemaker_at_hand_has_a_row() -> None:
    (release,) = releases.of_nodes(None, 1)
    assert_complete(metadata(releases.prepare((release,))[release].directory))


def test_no_option_has_two_rows_and_none_is_unknown_to_all_releases() -> None:
    rows = Counter((row.kind, row.name) for row in table.rows())
    assert not [row for row, count in rows.items() if count > 1]
    everywhere = {
        (kind, name)
        for release in releases.RELEASES
        for kind, names in known(sampled(release)).items()
        for name in names
    }
    assert not rows.keys() - everywhere


def test_each_row_says_what_vmferry_does_and_names_a_test_that_tries_it() -> None:
    for row in table.rows():
        assert row.treatment.startswith(TREATMENTS), row
        assert row.test or row.treatment.startswith("no effect"), row
        if row.test in table.DRAWN:
            assert row.tried, row
        elif row.test:
            assert row.name in (TESTS / row.test).read_text(), row
