"""The man page has the texts of the help."""

from __future__ import annotations

from support.paths import ROOT
from tui.cli.man_page import man_page


def test_the_man_page_is_up_to_date() -> None:
    """`make man` writes it again."""
    assert (ROOT / "docs/vmferry.1").read_text() == man_page()
