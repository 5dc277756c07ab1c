"""`make dist` fails for a part without the text of its licence."""

from importlib import import_module

import pytest

from support.paths import ROOT

APACHE = (ROOT / "LICENSE").read_text()


@pytest.fixture
def write(monkeypatch, tmp_path):
    monkeypatch.syspath_prepend(ROOT / "packaging")
    contents = import_module("contents")
    return lambda *terms: contents.write_contents([contents.Part("x", "1", "", *terms)], tmp_path)


def test_one_text_of_a_choice_is_enough(write, tmp_path):
    write("MIT OR Apache-2.0", APACHE)
    assert (tmp_path / "share/licenses/x-1.txt").read_text() == APACHE


@pytest.mark.parametrize("licence", ["MIT", "(MIT OR Apache-2.0) AND Zlib", "unknown"])
def test_the_text_of_another_licence_is_not_enough(write, licence):
    with pytest.raises(SystemExit, match="licence of x"):
        write(licence, APACHE)


def test_a_reference_is_not_enough(write):
    with pytest.raises(SystemExit, match="licence of x"):
        write("Apache-2.0", "Under the Apache License: see the file LICENCE.")
