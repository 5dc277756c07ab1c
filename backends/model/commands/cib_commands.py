"""Commands that write XML elements, cluster options or the version of the CIB."""

from __future__ import annotations

from xml.etree import ElementTree

from backends.model.meaning import Meaning, Verb
from backends.model.plan import Command
from backends.model.quoting import escaped

PATCH = ("cibadmin", "--patch", "--xml-text")


def patch(text: str, purpose: str) -> Command:
    """Make several changes in one write, which is refused if the configuration has changed."""
    return Command((*PATCH, text), purpose, meaning=Meaning(Verb.PATCH))


def delete_nvpair(name: str) -> Command:
    """Remove one value by its id, if several sets contain the same name."""
    return delete_element("nvpair", name, f"remove the value {name}")


def set_option(name: str, value: str) -> Command:
    """Set a cluster option."""
    words = ("--type", "crm_config", "--name", name, "--update", value)
    return Command(
        ("crm_attribute", *words),
        f"set {name}={value}",
        meaning=Meaning(Verb.SET_OPTION, settings=((name, value),)),
    )


def delete_option(name: str) -> Command:
    """Let a cluster option have its default again."""
    words = ("--type", "crm_config", "--name", name, "--delete")
    return Command(
        ("crm_attribute", *words),
        f"remove the cluster option {name}",
        meaning=Meaning(Verb.SET_OPTION, settings=((name, None),)),
    )


def set_admin_epoch(number: int) -> Command:
    """Set the part of the CIB's version that Pacemaker compares first, and never changes itself."""
    argv = ("cibadmin", "--modify", "--xml-text", f'<cib admin_epoch="{number}"/>')
    return Command(
        argv,
        "raise admin_epoch, so that a node that misses the shutdown cannot bring back an older CIB",
    )


def _element_meaning(xml: str) -> Meaning:
    element = ElementTree.fromstring(xml)
    return Meaning(Verb.WRITE_ELEMENT, name=element.get("id", ""), tag=element.tag)


def create_element(scope: str, xml: str, purpose: str) -> Command:
    """Add an element to the section `scope`, which is `resources` or `constraints`."""
    return Command(
        ("cibadmin", "--create", "--scope", scope, "--xml-text", xml),
        purpose,
        meaning=_element_meaning(xml),
    )


def replace_element(xml: str, purpose: str) -> Command:
    """Replace the element that has the same tag and id."""
    return Command(
        ("cibadmin", "--replace", "--xml-text", xml), purpose, meaning=_element_meaning(xml)
    )


def delete_element(tag: str, name: str, purpose: str) -> Command:
    return Command(
        ("cibadmin", "--delete", "--xml-text", f'<{tag} id="{escaped(name)}"/>'),
        purpose,
        meaning=Meaning(Verb.DELETE_ELEMENT, name=name, tag=tag),
    )
