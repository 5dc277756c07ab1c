"""Ordinary days: what a site does in any week needs no option but `--yes`, and harms no guest."""

from contextlib import closing

import pytest

from support.engine.fixtures import aftermath, colleague, operator
from support.engine.site import Site

__all__ = ["aftermath", "colleague", "operator"]


@pytest.fixture
def site(settled_lab):
    with closing(Site(settled_lab)) as site:
        yield site
