"""Spells values as libvirt does, so that a hand-written file equals the guest started from it.

A value that libvirt would reject is returned as it is.
"""

from __future__ import annotations

from uuid import UUID

from lxml import etree


def spell_source_name(source: etree._Element) -> str:
    """Return the name of a network `<source>`. An iSCSI target without a LUN means LUN 0."""
    name = source.get("name", "")
    if source.get("protocol") == "iscsi" and name and "/" not in name:
        return f"{name}/0"
    return name


def spell_mac(address: str) -> str:
    return ":".join(octet.zfill(2) for octet in address.lower().split(":"))


def spell_uuid(value: str) -> str:
    try:
        return str(UUID(value))
    except ValueError:
        return value


def spell_number(value: str) -> str:
    number = _parse_number(value)
    return value if number is None else str(number)


def spell_hex(value: str | None, width: int) -> str:
    value = value or "0"
    number = _parse_number(value)
    return value if number is None else f"{number:0{width}x}"


def _parse_number(value: str) -> int | None:
    """Parse a number as strtoul does, for which a leading zero means octal."""
    is_octal = value.startswith("0") and value.isdigit()
    try:
        return int(value, 8 if is_octal else 0)
    except ValueError:
        return None
