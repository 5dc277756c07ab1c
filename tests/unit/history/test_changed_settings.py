"""How the timeline words a change to an operation's settings."""

import pytest

from backends.history.inputs.transition import read_input
from backends.history.timeline.config import configuration_changes

CIB = """<cib epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config/><nodes/><resources>
<primitive id="web1" class="ocf" provider="heartbeat" type="VirtualDomain"><operations>
<op id="web1-op" name="{operation}" interval="0" timeout="{timeout}">
<instance_attributes id="web1-op-a">
<nvpair id="web1-op-passwd" name="passwd" value="{password}"/></instance_attributes></op>
</operations></primitive></resources><constraints/></configuration><status/></cib>"""


@pytest.mark.parametrize(
    ("operation", "is_of_migration"),
    [("migrate_to", True), ("migrate_from", True), ("stop", False)],
)
def test_a_setting_is_named_with_its_operation(operation, is_of_migration):
    before = CIB.format(operation=operation, timeout="120s", password="Zq7-old")
    after = CIB.format(operation=operation, timeout="600s", password="Zq7-new")
    inputs = (read_input(each.encode(), None) for each in (before, after))
    (change,) = configuration_changes(*inputs, None)
    assert change.entry.text == (
        "the configuration of web1 was changed: "
        f"its parameter passwd of {operation} was set to ****** (was ******), "
        f"its timeout of {operation} was set to 600s (was 120s)"
    )
    assert change.entry.is_of_migration is is_of_migration
