"""`make bench` with `--against` compares like with like."""

import subprocess

import click
import pytest

from bench import compare

START, KEY = ("start", "s"), ("key", "ms")


def test_a_comparison_gives_medians_ranges_and_their_ratio():
    now = [{START: 1.0}, {START: 9.0}, {START: 1.5}]
    before = [{START: 2.0}, {START: 3.0}, {START: 4.0}]
    (told,) = map(str, compare.comparisons(now, before))
    assert told == "start: 1.5 s (1 to 9); before: 3 s (2 to 4); ratio 0.50"


def test_a_figure_that_one_tree_lacks_is_not_compared():
    found = compare.comparisons([{START: 1.0, KEY: 5.0}], [{START: 2.0, ("key", "s"): 5.0}])
    assert [each.what for each in found] == ["start"]


def test_there_is_no_ratio_to_nothing():
    (told,) = map(str, compare.comparisons([{START: 1.0}], [{START: 0.0}]))
    assert "ratio" not in told


def test_the_trees_take_turns_and_keep_their_own_figures(monkeypatch, tmp_path):
    earlier, order = compare.Tree(tmp_path, tmp_path / "python"), []

    def measure(tree, options, environment):
        order.append("earlier" if tree is earlier else "now")
        return {START: float(len(order))}

    monkeypatch.setattr(compare.Tree, "measure", measure)
    (found,) = compare.in_turns(earlier, [], 2, {})
    assert order == ["earlier", "now", "now", "earlier"]
    assert (found.before, found.now) == ((1.0, 4.0), (2.0, 3.0))


@pytest.fixture
def repository(monkeypatch, tmp_path):
    (tmp_path / "tui").mkdir()
    (tmp_path / "tui/__init__.py").write_text("import click\ndef old(): click.echo('committed')\n")
    (tmp_path / "pyproject.toml").write_text('[project.scripts]\nvmferry = "tui:old"\n')
    author = ("-c", "user.name=test", "-c", "user.email=test@example.invalid")
    for words in (("init",), ("add", "."), ("commit", "-m", "first")):
        subprocess.run(["git", *author, *words], cwd=tmp_path, check=True, capture_output=True)
    (tmp_path / "tui/__init__.py").write_text("def old(): print('changed since')\n")
    monkeypatch.setattr(compare, "ROOT", tmp_path)


@pytest.mark.usefixtures("repository")
def test_the_earlier_tree_runs_the_code_of_its_commit_with_our_libraries():
    with compare.tree_of("HEAD") as tree:
        said = subprocess.check_output([tree.python.with_name("vmferry")], cwd="/", env={})
    assert said == b"committed\n"


def test_our_benchmarks_start_the_command_of_the_tree_that_is_measured(monkeypatch, tmp_path):
    def print_command(argv, where, variables):
        code = "from bench.board import VMFERRY; print(VMFERRY, end='')"
        return subprocess.check_output([argv[0], "-c", code], cwd=where, env=variables)

    monkeypatch.setattr(compare, "_run", print_command)
    earlier = compare.Tree(tmp_path, tmp_path / "python").under_our_benchmarks()
    assert earlier._bench([], {}) == str(tmp_path / "vmferry")
    ours = compare.THIS_TREE
    assert ours._bench([], {}) == str(ours.python.with_name("vmferry"))


@pytest.mark.usefixtures("repository")
def test_an_unknown_commit_is_named():
    with pytest.raises(click.ClickException, match="no-such"), compare.tree_of("no-such"):
        pass
