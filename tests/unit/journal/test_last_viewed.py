"""When each cluster was last viewed."""

from __future__ import annotations

from pathlib import Path

from backends.journal.last_viewed import FILE, LastViewed


def test_it_is_kept_for_each_cluster(tmp_path: Path) -> None:
    LastViewed(tmp_path / "state").note("prod", 1000.0)
    LastViewed(tmp_path / "state").note("test", 2000.0)
    known = LastViewed(tmp_path / "state")
    assert (known.last("prod"), known.last("test"), known.last("new")) == (1000.0, 2000.0, None)


def test_a_damaged_file_is_as_good_as_none_and_is_written_anew(tmp_path: Path) -> None:
    looks = LastViewed(tmp_path)
    for content in ("{", "[]", '{"prod": "soon"}'):
        (tmp_path / FILE).write_text(content)
        assert looks.last("prod") is None
    looks.note("prod", 3.0)
    assert looks.last("prod") == 3.0


def test_a_directory_that_cannot_be_written_is_no_error(tmp_path: Path) -> None:
    (tmp_path / "state").write_text("a file")
    looks = LastViewed(tmp_path / "state")
    looks.note("prod", 1.0)
    assert looks.last("prod") is None


def test_two_clusters_of_one_name_are_told_apart_by_their_nodes(tmp_path: Path) -> None:
    (tmp_path / FILE).write_text('{"hacluster": 1.0}')  # as the first version wrote it
    looks = LastViewed(tmp_path)
    assert looks.last("hacluster (n1, n2)") == 1.0
    looks.note("hacluster (n1, n2)", 2.0)
    looks.note("hacluster (a, b)", 3.0)
    assert (looks.last("hacluster (n1, n2)"), looks.last("hacluster (a, b)")) == (2.0, 3.0)
