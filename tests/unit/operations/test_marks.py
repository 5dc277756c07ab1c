"""Records and marks name their operator, whatever the machine knows of that user."""

import os

from backends.operations.sending.marks import new_mark


def test_a_user_without_a_name_is_named_by_the_user_id(monkeypatch):
    """That is usual in a container."""
    for name in ("LOGNAME", "USER", "LNAME", "USERNAME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(os, "getuid", lambda: 1_000_680_000)
    assert new_mark().startswith("1000680000@")
