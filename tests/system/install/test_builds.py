"""Each build names its commit, and the wheel takes no name but its own."""

import os
import re
import shutil
import sys
import zipfile
from itertools import pairwise

import pytest
from packaging.version import Version

from lab.system import call, write
from support.paths import ROOT

FILES = ("pyproject.toml", ".gitattributes", "packaging/build_version.py", "README.md", "LICENSE")


def hatchling(folder, *words, **variables):
    environment = {**os.environ, **variables}
    return call(sys.executable, "-m", "hatchling", *words, cwd=folder, environment=environment)


def version_in(folder, **variables):
    return hatchling(folder, "version", **variables).strip()


def commit(repository, time):
    git = ("git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@localhost")
    call(*git, "add", ".")
    call("env", f"GIT_COMMITTER_DATE={time}", *git, "commit", "--allow-empty", "-m", time)


@pytest.fixture
def repository(tmp_path):
    for name in FILES:
        write(tmp_path / "origin" / name, (ROOT / name).read_text())
    # In a source archive, the placeholder is filled in already.
    file = tmp_path / "origin/packaging/build_version.py"
    file.write_text(re.sub(r'"\d+ [0-9a-f]{40}"', '"$Format:%ct %H$"', file.read_text()))
    call("git", "init", tmp_path / "origin")
    commit(tmp_path / "origin", "2026-01-02T03:04:05+0100")
    return tmp_path / "origin"


def test_a_later_commit_is_an_upgrade(repository):
    versions = ["0.1.0", version_in(repository)]
    commit(repository, "2026-01-02T02:04:06+0000")
    versions.append(version_in(repository))
    (repository / "README.md").write_text("changed")
    versions.append(version_in(repository))
    for older, newer in pairwise(versions):
        assert Version(older) < Version(newer)
        call("dpkg", "--compare-versions", older, "lt", newer)


def test_all_copies_of_a_commit_have_its_version(repository, tmp_path):
    commit(repository, "2026-02-01T00:00:00+0000")
    version = version_in(repository)
    head = call("git", "rev-parse", "HEAD", cwd=repository)
    assert Version(version).local == f"20260201000000.g{head[:8]}"

    call("git", "clone", "--depth=1", f"file://{repository}", tmp_path / "shallow")
    assert version_in(tmp_path / "shallow") == version

    call("git", "archive", "--prefix=archive/", "-o", "../source.tar", "HEAD", cwd=repository)
    hatchling(repository, "build", "-t", "sdist", "-d", tmp_path)
    for archive in tmp_path.glob("*.tar*"):
        call("tar", "-xf", archive, "-C", tmp_path)
    assert version_in(tmp_path / "archive", PATH="/nonexistent") == version
    sdist = tmp_path / f"vmferry-{version}"
    assert hatchling(sdist, "metadata", "version", PATH="/nonexistent").strip() == version


def test_a_copy_without_history_does_not_take_the_commit_of_another_project(repository):
    shutil.copytree(repository, repository / "copy", ignore=shutil.ignore_patterns(".git"))
    assert version_in(repository / "copy").endswith("+0.unknown")
    assert version_in(repository, PATH="/nonexistent").endswith("+0.unknown")


def test_the_wheel_runs_beside_packages_with_the_names_of_its_folders(tmp_path):
    hatchling(ROOT, "build", "-t", "wheel", "-d", tmp_path)
    site = tmp_path / "site"
    with zipfile.ZipFile(next(tmp_path.glob("*.whl"))) as wheel:
        wheel.extractall(site)
    assert not [path.name for path in site.iterdir() if "vmferry" not in path.name]
    for name in ("backends", "tui", "widgets"):
        write(site / name / "__init__.py", "raise SystemExit('of another project')")
    assert "web1" in call(sys.executable, "-m", "vmferry", "demo", "status", cwd=site)
