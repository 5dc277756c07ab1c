"""Names from a cluster in commands and in their XML: read back unchanged, or refused."""

from __future__ import annotations

import shlex

from hypothesis import assume, given
from hypothesis import strategies as st
from lxml import etree

from backends.model.commands import (
    constraint_commands,
    guest_commands,
    node_commands,
    op_commands,
    resource_commands,
)
from backends.model.plan import Command
from backends.model.quoting import escaped

AWKWARD = st.text(
    st.one_of(
        st.sampled_from("\t\n\r \"'<>&;#x09\x00\x7f\x85\u2028\ufffe"),
        st.characters(codec="utf-8"),
    )
)


def parsed(text: str) -> etree._Element:
    """As the cluster parses it; what it refuses is refused here."""
    try:
        return etree.fromstring(text.encode())
    except etree.XMLSyntaxError:
        assume(False)
        raise


@given(AWKWARD)
def test_any_text_is_read_back_as_it_is_or_refused(text: str) -> None:
    for quote in "\"'":
        assert parsed(f"<a b={quote}{escaped(text)}{quote}/>").get("b") == text
    assert (parsed(f"<a>{escaped(text)}</a>").text or "") == text


@given(st.text(st.characters(exclude_categories=["C"])))
def test_what_xml_can_carry_is_not_refused(text: str) -> None:
    assert etree.fromstring(f'<a b="{escaped(text)}"/>'.encode()).get("b") == text


@given(AWKWARD, AWKWARD)
def test_no_name_adds_anything_to_what_is_sent(vm: str, node: str) -> None:
    wishes = parsed(constraint_commands.move_together({vm: node, "web2": node}).argv[-1])
    assert [(each.get("rsc"), each.get("node")) for each in wishes] == [(vm, node), ("web2", node)]
    primitive = parsed(op_commands.set_operation(vm, {"id": node, "name": "migrate_to"}).argv[-1])
    assert [each.tag for each in primitive.iter()] == ["primitive", "operations", "op"]
    override = op_commands.override_migration(
        vm, (("id", node),), None, block=True, timeout_s=None, parameters={"migrate_options": vm}
    )
    [operation] = parsed(override.argv[-1]).iter("op")
    assert [pair.get("value") for pair in operation.iter("nvpair")] == [vm]
    assert operation.items() == [("id", node), ("on-fail", "block")]


@given(st.lists(st.text(), min_size=1))
def test_a_command_is_shown_as_a_shell_would_take_it(words: list[str]) -> None:
    command = Command(tuple(words), "x")
    assert shlex.split(str(command)) == words


@given(st.text(min_size=1), st.text(min_size=1))
def test_no_name_becomes_more_than_one_word(name: str, node: str) -> None:
    for command in (
        constraint_commands.move(name, node),
        constraint_commands.clear(name),
        resource_commands.set_maintenance(name),
        resource_commands.restore_maintenance(name, None),
        node_commands.standby(node, on=True),
        guest_commands.abort_job(name, node),
        guest_commands.set_downtime(name, node, 500),
    ):
        assert shlex.split(str(command)) == list(command.argv)
    assert constraint_commands.move(name, node).argv[-4:] == ("--resource", name, "--node", node)
