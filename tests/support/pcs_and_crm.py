"""The table of "Coming from pcs or crm", and what its rows do with any of the three tools."""

from __future__ import annotations

import re

from support.paths import ROOT

_PAGE = (ROOT / "docs/pcs-and-crm.md").read_text()
_TOOLS, *_CELLS = re.findall(r"(?m)^\| `(.+?)` \| `(.+?)` \| `(.+?)`", _PAGE)
ROWS = {cells[-1]: dict(zip(_TOOLS, cells, strict=True)) for cells in _CELLS}
"""The command of each tool, by that of vmferry."""

_VM, _NODE = "//primitive[@id='VM']", "//node[@uname='NODE']"
_LOCATION = "//rsc_location[@rsc='VM'][@node='NODE']"
_ON = "[@value='true' or @value='on']"
_BANNED = f"{_LOCATION}[@score='-INFINITY']"
_DISABLED = f"{_VM}//nvpair[@name='target-role'][@value='Stopped']"
_UNMANAGED = f"{_VM}//nvpair[@name='is-managed'][@value='false']"
_IN_MAINTENANCE = f"{_NODE}//nvpair[@name='maintenance']{_ON}"
_IN_STANDBY = f"{_NODE}//nvpair[@name='standby']{_ON}"

EFFECTS = {
    "ban VM NODE": _BANNED,
    "clear VM": f"not({_BANNED})",
    "stop VM": _DISABLED,
    "start VM": f"not({_DISABLED})",
    "unmanage VM": _UNMANAGED,
    "manage VM": f"not({_UNMANAGED})",
    "maintenance NODE": _IN_MAINTENANCE,
    "maintenance NODE --end": f"not({_IN_MAINTENANCE})",
    "evacuate NODE": _IN_STANDBY,
    "unstandby NODE": f"not({_IN_STANDBY})",
    "prefer VM NODE": f"{_LOCATION}[@score='INFINITY' or @score > 0]",
    "maintenance VM": f"{_VM}//nvpair[@name='maintenance']{_ON}",
    "maintenance cluster": f"//crm_config//nvpair[@name='maintenance-mode']{_ON}",
}
"""Rows that change a setting, in an order that works. Each makes its XPath true of the CIB."""


def fill(text: str, vm: str, node: str) -> str:
    return re.sub("VM|DOMAIN", vm, text).replace("NODE", node)
