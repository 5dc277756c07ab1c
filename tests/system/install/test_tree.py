"""The archive's Python loads nothing from the folders around it. Debian's stands in for it."""

import shutil
import subprocess
from importlib import import_module
from pathlib import Path

import pytest

from support.paths import ROOT

VERSION = Path("/usr/bin/python3").resolve().name.removeprefix("python")
STDLIB = f"lib/python{VERSION}"
LANDMARKS = (
    *(f"lib/python{VERSION.replace('.', '')}.zip", f"{STDLIB}/os.py", f"{STDLIB}/lib-dynload/x"),
    *("pyvenv.cfg", "pybuilddir.txt", "python._pth", "Modules/Setup.local"),
)


@pytest.fixture(scope="module")
def tree(tmp_path_factory):
    above = tmp_path_factory.mktemp("above")
    tree = above / "the tree"
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(ROOT / "packaging")
        module = import_module("tree")
        patch.setattr(module, "PYTHON", VERSION)
        patch.setattr(module, "STDLIB", STDLIB)
        module.install_python(Path("/usr"), tree)
    (tree / STDLIB / "vmferry.py").write_text(r"import sys; print(*sys.path, sep='\n')")
    (tree / "bin").mkdir()
    shutil.copy(ROOT / "packaging/launcher", tree / "bin/vmferry")
    (tree / "bin/vmferry").chmod(0o755)
    for name in LANDMARKS:
        (above / name).parent.mkdir(parents=True, exist_ok=True)
        (above / name).touch()
    (above / "linked-file").symlink_to(tree / "bin/vmferry")
    (above / "linked-folder").symlink_to(tree / "bin")
    return tree


@pytest.mark.parametrize("path", ["the tree/bin/vmferry", "./linked-file", "linked-folder/vmferry"])
def test_modules_are_loaded_only_from_the_tree(tree, path):
    folders = subprocess.check_output([path], cwd=tree.parent, text=True).splitlines()
    assert folders and all(Path(each).is_relative_to(tree) for each in folders)
