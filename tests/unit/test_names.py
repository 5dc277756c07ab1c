"""Names as people type them."""

import pytest

from backends.model.errors import Unknown
from backends.model.names import resolve

NAMES = {"web1": "shop-guest", "db": None, "DB": None, "mail": "web1"}


@pytest.mark.parametrize(
    ("typed", "meant"), [("web1", "web1"), ("Shop-Guest", "web1"), ("MAIL", "mail"), ("DB", "DB")]
)
def test_a_unique_name_is_found(typed, meant):
    assert resolve(typed, NAMES, "VM") == meant


@pytest.mark.parametrize(
    ("typed", "hint"),
    [("Db", "db or DB"), ("WEB1", "web1 or mail"), ("mial", "mean mail?"), ("", "the VMs are")],
)
def test_any_other_is_never_guessed(typed, hint):
    with pytest.raises(Unknown) as caught:
        resolve(typed, NAMES, "VM")
    assert repr(typed) in caught.value.what and hint in caught.value.fix
