"""The doctor says that it cannot vouch for a guest of Xen."""

import pytest

from backends.doctor.checks.guest import hypervisor
from support.storage.cases import context


@pytest.mark.parametrize(("uri", "warned"), [("xen:///system", ["web"]), ("qemu:///system", [])])
def test_a_guest_of_xen_gets_a_warning(uri, warned):
    findings = hypervisor.judge(context({}, parameters={"hypervisor": uri}))
    assert [each.vm for each in findings if "Xen" in each.seen] == warned
