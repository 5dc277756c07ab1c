"""Each module here gets a lab of its own, with the stacks that its marker names."""

import os
from contextlib import nullcontext

import pytest

from lab import Lab
from support.stacks.site import Site


@pytest.fixture(scope="module")
def site(request, tmp_path_factory):
    names, pid = request.node.get_closest_marker("stacks").args, os.getpid()
    standing = os.environ.get("VMFERRY_TEST_LAB")
    with (
        nullcontext(Lab.attach(standing))
        if standing
        else Lab.up(base=f"stacks-{pid}", owner=pid, stacks=names)
    ) as lab:
        assert set(names) <= set(lab.stacks), f"{standing} has only {lab.stacks}"
        lab.enter_network()
        lab.wait_guests()
        yield Site(lab, tmp_path_factory.mktemp("operator"))
        lab.leave_network()
