"""Reads the marks of a cluster shutdown from the CIB. Pure."""

from __future__ import annotations

from lxml import etree

from backends.model.shutdown import SHUTDOWN, Shutdown, parse_shutdown


def read_shutdown(root: etree._Element) -> Shutdown:
    def read(path: str, key: str, sets: str) -> dict[str, str]:
        return {
            owner.get(key, ""): pair.get("value", "")
            for owner in root.iterfind(f"configuration/{path}[{sets}]")
            for pair in owner.iterfind(f"{sets}/nvpair[@name='{SHUTDOWN}']")
        }

    return parse_shutdown(
        read("resources//*", "id", "meta_attributes"),
        read("nodes/node", "uname", "instance_attributes"),
    )
