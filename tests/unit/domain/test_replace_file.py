"""The script that replaces a config file, run by a real shell."""

import subprocess

import pytest

from backends.model.commands.definition_commands import replace_definition


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "it's a $vm.xml"
    path.write_text("old")
    path.chmod(0o640)
    return path


def replace(path, sent="new", **options):
    command = replace_definition(str(path), "old", "new", "alpha", **options)
    return subprocess.run(command.argv, input=sent.encode(), capture_output=True).returncode


def folder_of(file):
    return sorted((each.read_text(), each.stat().st_mode & 0o777) for each in file.parent.iterdir())


def test_nodes_that_share_the_file_keep_one_backup(file):
    assert (replace(file), replace(file), file.read_text()) == (0, 0, "new")
    assert folder_of(file) == [("new", 0o640), ("old", 0o640)]


def test_a_file_that_gains_a_secret_becomes_private(file):
    replace(file, gains_secrets=True)
    assert folder_of(file) == [("new", 0o600), ("old", 0o640)]


def test_a_symbolic_link_stays(file):
    link = file.with_name("link.xml")
    link.symlink_to(file)
    assert (replace(link), link.is_symlink(), file.read_text()) == (0, True, "new")


@pytest.mark.parametrize(("content", "sent"), [("old", "ne"), ("edited", "new")])
def test_a_lost_connection_or_an_edit_meanwhile_changes_nothing(file, content, sent):
    file.write_text(content)
    assert replace(file, sent) != 0
    assert folder_of(file) == [(content, 0o640)]
