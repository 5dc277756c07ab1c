"""What vmferry's records describe is left out of the default timeline, and nothing else is."""

from itertools import pairwise

import pytest
from lxml import etree

from backends.history.timeline.diff import differences
from backends.history.timeline.moves import fold_moves
from backends.model.replace import replace
from support.history.cibs import taken
from support.paths import TESTS

RELEASES = ("3b3cbee7", "1f5bfed7", "addf79dc", "badc2839")


def read_real_move(release):
    """Return the CIB of a real cluster during a move, and as it is without that move."""
    path = TESTS / f"samples/journals-of-the-lab/{release}-migrate-killed/cib.xml"
    during, at_rest = etree.parse(path).getroot(), etree.parse(path).getroot()
    records = taken(etree.tostring(during), 0).cib.records  # The others hold its dependents.
    [record] = (each for each in records if each.prefers)
    own = (
        f"//meta_attributes[starts-with(@id, 'vmferry-')] | //*[@id='cli-prefer-{record.resource}']"
    )
    for element in at_rest.xpath(own):
        element.getparent().remove(element)
    for setting in sorted(record.settings, key=lambda each: each.name == "operation"):
        [operation] = at_rest.xpath(f"//op[@id='{setting.operation}']")
        if setting.name == "operation":
            operation.getparent().remove(operation)
        elif setting.name == "parameters":
            operation[:] = []
        elif setting.before is None:
            del operation.attrib[setting.name]
        else:
            operation.set(setting.name, setting.before)
    return during, at_rest, record.resource


def list_entries(*cibs):
    inputs = [replace(taken(etree.tostring(cib), 0), at=at) for at, cib in enumerate(cibs)]
    return [entry for pair in pairwise(inputs) for entry in differences(*pair)]


@pytest.mark.parametrize("release", RELEASES)
def test_the_settings_of_a_real_move_are_only_in_the_whole_timeline(release):
    during, at_rest, _ = read_real_move(release)
    entries = list_entries(at_rest, during, at_rest)
    assert {each.kind for each in entries} == {
        "prefer",
        "configuration",
        "vm-maintenance",
        "cleared",
    }
    assert fold_moves(entries) == ()


def test_a_constraint_that_stays_is_shown():
    during, at_rest, vm = read_real_move(RELEASES[-1])
    _, kept, _ = read_real_move(RELEASES[-1])
    [constraint] = during.xpath(f"//*[@id='cli-prefer-{vm}']")
    kept.find("configuration/constraints").append(etree.fromstring(etree.tostring(constraint)))
    assert [each.kind for each in fold_moves(list_entries(at_rest, during, kept))] == ["prefer"]


def test_a_colleagues_change_in_the_same_input_is_shown_first():
    during, at_rest, vm = read_real_move(RELEASES[-1])
    at_rest.xpath(f"//primitive[@id='{vm}']//op[@name='monitor']")[0].set("timeout", "77s")
    [entry] = fold_moves(list_entries(during, at_rest))
    assert "changed: its timeout of monitor was set to 77s" in entry.text
