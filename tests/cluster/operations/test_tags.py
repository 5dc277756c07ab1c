"""Descriptions, titles and tags as Pacemaker and libvirt have them."""

from __future__ import annotations

import json

import pytest

from backends.model.commands.cib_commands import replace_element
from support.app_operator import at_the_app
from support.engine.acting import modify
from support.engine.operator import DONE
from support.waiting import until
from support.workflow_helpers import found

MARKUP = "[b]Shop[/b] &lt;a&gt; &amp; $(id)  &#x9b;2J"
"""XML has no escape character, but it has the CSI of one byte."""
TAGS = """<configuration><tags>
  <tag id="shop"><obj_ref id="web2"/><obj_ref id="app1"/></tag>
  <tag id="post"><obj_ref id="mail"/></tag>
</tags></configuration>"""


@pytest.fixture
def site(settled_lab):
    """web1 has a description and a title, web2 only a title."""
    lab = settled_lab
    files = {f"/srv/lab/vm/{vm}.xml": "" for vm in ("web1", "web2")}
    for file in files:
        files[file] = lab.run("alpha", "cat", file)
        title = "</name>\n<title>[/x] Größe &lt;hugepages \x9b2J</title>"
        lab.run("alpha", "tee", file, stdin=files[file].replace("</name>", title, 1))
    modify(lab, f'<primitive id="web1" description="{MARKUP}"/>')
    modify(lab, TAGS)
    yield lab
    for file, xml in files.items():
        lab.run("alpha", "tee", file, stdin=xml)


def test_descriptions_stay_text_and_a_tag_moves_its_vms_live(site, operator):
    said = operator.run("status", "--json").expect(DONE).said
    assert "\x9b" not in said
    assert {vm["id"]: (vm["description"], vm["tags"]) for vm in json.loads(said)["vms"]} == {
        "web1": ("[b]Shop[/b] <a> & $(id) \x9b2J", []),
        "web2": ("[/x] Größe <hugepages \x9b2J", ["shop"]),
        "app1": (None, ["shop"]),
        "mail1": (None, ["post"]),
        "db1": (None, []),
    }

    boot_ids = {vm: site.wait_guest(vm).boot_id for vm in ("web2", "app1")}
    moved = operator.run("move", "tag:shop", "bravo", "--yes").expect(DONE)
    assert "tag:shop stands for web2 and app1" in moved.said
    for vm, boot_id in boot_ids.items():
        assert (site.where(vm), site.wait_guest(vm).boot_id) == ("bravo", boot_id)
    assert site.where("web1") == "alpha"


async def test_xml_with_letters_outside_ascii_is_written_unchanged(settled_lab, connect):
    query = ("cibadmin", "--query", "--xpath", "//primitive[@id='web1']")
    xml = settled_lab.cluster.ask(*query).replace("<primitive ", '<primitive description="Büro" ')
    async with connect() as backend:
        await backend.writer.send(replace_element(xml, "describe web1"))
        await until(lambda: found(backend, "web1").description == "Büro", "the description")


@pytest.mark.variant
async def test_the_list_shows_markup_and_control_characters_as_text(site, connect, journal):
    async with at_the_app(connect(), journal, (200, 50)) as operator:
        await operator.press("2")
        await operator.until_sees("[b]Shop[/b] <a> & $(id) \N{REPLACEMENT CHARACTER}2J")
        await operator.until_sees("[/x] Größe <hugepages \N{REPLACEMENT CHARACTER}2J")
