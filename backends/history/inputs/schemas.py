"""Choose the schema against which crm_mon checks a CIB, or let it skip the check. Pure.

Before crm_mon reads a CIB, it compiles the schema that the CIB names, and validates the CIB. That
is more than half of its work (2.1.5, 3.0.0). Pacemaker 3 also tries the later schemas. If a CIB
does not conform to Pacemaker 3's own first schema, it is transformed; otherwise it is used as it is
(`pcmk__update_schema`). So a configuration that has conformed and was used as it is needs no
further check, whatever the status says.
"""

from __future__ import annotations

import hashlib
import re

from msgspec import Struct

from backends.pacemaker.config.upgrade import schema_major
from backends.pacemaker.releases import release_of
from backends.pacemaker.xml import parse

_NAME = re.compile(rb'(?<=\svalidate-with=")[^"]*')
_PLAIN_LOCATION = re.compile(
    rb'<rsc_location(?:\s+(?:(?:id|rsc|node|score)="[^"]*"|role="Started"))*\s*/>\s*'
)
"""The constraint that a move or a ban sets, and that `clear` removes. In this form it conforms to
every schema."""
_UNCHECKED = "none"
_FIRST_OF_3 = "pacemaker-4.0"
_MAJOR_OF_3, _MAJOR_OF_2 = 4, 3


class Form(Struct, frozen=True):
    """A CIB as crm_mon gets it. `skips_next_check`: if this form conforms, other CIBs with the same
    configuration need no check."""

    text: bytes
    skips_next_check: bool


def forms(cib: bytes, skips_check: bool | None) -> tuple[Form, ...]:
    """The forms in which to give a CIB to crm_mon. If one does not conform, the next is tried.

    `skips_check`: `Form.skips_next_check` of the form that conformed for the same configuration;
    `None` if there was none. Raises `BadAnswer`.
    """
    as_recorded = Form(cib, skips_next_check=False)
    if skips_check is False:
        return (as_recorded,)
    if skips_check:
        return (Form(_named(cib, _UNCHECKED), skips_next_check=True), as_recorded)
    root = parse(cib, "a recorded input")
    major = schema_major(root)
    if major is None or major < _MAJOR_OF_2:
        return (as_recorded,)
    if major < _MAJOR_OF_3 and release_of(root).upgrades_older_schemas:
        return (Form(_named(cib, _FIRST_OF_3), skips_next_check=True), as_recorded)
    return (Form(cib, skips_next_check=True),)


def shape(cib: bytes) -> bytes:
    """A digest of what the schema check depends on: the schema's name, and the configuration
    without plain location constraints."""
    start, end = cib.find(b"<configuration"), cib.rfind(b"</configuration>")
    name = _NAME.search(cib, 0, start) if 0 <= start < end else None
    if name is None:
        return hashlib.blake2b(cib).digest()
    return hashlib.blake2b(name[0] + b">" + _PLAIN_LOCATION.sub(b"", cib[start:end])).digest()


def _named(cib: bytes, schema: str) -> bytes:
    return _NAME.sub(schema.encode(), cib, count=1)
