"""Ordinary days: what a site does in any week needs no option but `--yes`, and harms no guest."""

import os
from contextlib import closing

import pytest

from lab import Lab
from support.engine.fixtures import aftermath, colleague, operator, vmferry
from support.engine.site import Site

__all__ = ["aftermath", "colleague", "operator", "vmferry"]


@pytest.fixture(scope="package")
def lab():
    """The lab of `lab.site`, in place of the tidy one."""
    if standing := os.environ.get("VMFERRY_TEST_LAB"):
        attached = Lab.attach(standing)
        assert attached.is_site, "the days need a lab that was brought up with `up --site`"
        attached.enter_network()
        yield attached
        return
    with Lab.up(base=f"site-{os.getpid()}", owner=os.getpid(), is_site=True) as lab:
        lab.enter_network()
        yield lab


@pytest.fixture(autouse=True)
def site(settled_lab, aftermath):
    with closing(Site(settled_lab)) as site:
        yield site


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    """End each day by comparing the configuration with that before it.

    A day may prepare the site before `aftermath.begin()`, and names what it is meant to change.
    """
    yield
    item.funcargs["aftermath"].check_configuration()
