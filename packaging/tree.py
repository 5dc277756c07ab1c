"""The relocatable tree: vmferry, its Python, and each library that glibc does not have."""

import os
import re
import shutil
import sys
from pathlib import Path
from tempfile import NamedTemporaryFile
from zipfile import ZipFile, ZipInfo

from contents import find_parts, write_contents
from toolchain import CONDA_MODULES, GLIBC, PYTHON, ROOT, SITE, STDLIB, installed_packages, run

COMPLETIONS = {
    "bash": "share/bash-completion/completions/vmferry",
    "zsh": "share/zsh/site-functions/_vmferry",
    "fish": "share/fish/vendor_completions.d/vmferry.fish",
}
MAN_PAGE = "share/man/man1/vmferry.1"
MANUAL = "share/doc/vmferry"
UNIT = "lib/systemd/system/vmferry-start.service"

_UNUSED_MODULES = (
    *("site-packages", "__pycache__", "config-*", "test", "_test*", "_xx*", "xx*", "ensurepip"),
    *("venv", "idlelib", "*tkinter*", "turtle*", "*sqlite3*", "*curses*", "*dbm*", "pydoc_data"),
    *("_pyrepl", "_ctypes_test*", "readline*", "_uuid*", "*.orig", "_sysconfigdata_x86*"),
)
_UNUSED_IN_SITE = (
    *("bin", "libexec", "share", "*.dist-info/direct_url.json", "*/*.[ch]", "pycparser/utils"),
    *("lxml/includes", "lxml/html", "lxml/isoschematron", "lxml/objectify*"),
)
_GLIBC_LIBRARY = re.compile(r"(lib(c|m|dl|rt|pthread|util|resolv)|ld-linux[\w-]*)\.so")


def assemble(prefix: Path, wheel: Path, tree: Path) -> None:
    """`prefix`: the toolchain."""
    python = install_python(prefix, tree)
    _install_wheels(prefix, wheel, tree / SITE)
    _copy_conda_modules(prefix, tree)
    run("rm", "-r", *(path for each in _UNUSED_IN_SITE for path in (tree / SITE).glob(each)))
    _bundle_libraries(prefix, tree, python)
    _replace_prefix(prefix, tree)
    # Nobody may write bytecode under /opt, and packages do not keep the times of files.
    compileall = ("-m", "compileall", "-qf", "--invalidation-mode", "unchecked-hash")
    run(python, "-IB", *compileall, "-s", tree, "-x", r"pygments/lexers/[a-z]", tree / STDLIB)

    _copy(ROOT / "packaging/launcher", tree / "bin/vmferry")
    install_data(wheel, tree)
    _copy(ROOT / "LICENSE", tree / "LICENSE")
    for shell, name in COMPLETIONS.items():
        (tree / name).parent.mkdir(parents=True)
        (tree / name).write_text(run(tree / "bin/vmferry", "completion", shell))
    write_contents(find_parts(prefix, tree), tree)
    _set_modes(tree)


def install_python(prefix: Path, tree: Path) -> Path:
    """Copy the interpreter and its standard library, and return the interpreter's path."""
    python = tree / "libexec/python"
    _copy(prefix / f"bin/python{PYTHON}", python)
    shutil.copytree(prefix / STDLIB, tree / STDLIB, ignore=shutil.ignore_patterns(*_UNUSED_MODULES))
    # Even with -I, Python searches every parent folder for this file before it looks for an
    # unpacked library. Other users can write to some, such as /tmp. This one ends the search.
    # It has a member, or lintian would call it broken.
    with ZipFile(tree / f"lib/python{PYTHON.replace('.', '')}.zip", "w") as archive:
        archive.writestr(ZipInfo("empty"), "")
    return python


def install_data(wheel: Path, tree: Path) -> None:
    """Unpack the wheel's data files: the man page, the manual, and what a power cut needs."""
    with ZipFile(wheel) as archive:
        for member in archive.namelist():
            if name := member.partition(".data/data/")[2]:
                (tree / name).parent.mkdir(parents=True, exist_ok=True)
                (tree / name).write_bytes(archive.read(member))


def _install_wheels(prefix: Path, wheel: Path, site: Path) -> None:
    # pip would choose wheels for the glibc of this machine.
    minors = range(17, int(GLIBC.partition(".")[2]) + 1)
    platforms = ["manylinux2014", *(f"manylinux_2_{minor}" for minor in minors)]
    pip = (
        *("micromamba", "run", "--prefix", prefix, "python", "-m", "pip", "install"),
        *("--cache-dir", prefix / "pip-cache", "--target", site, "--no-deps", "--no-compile"),
        *(f"--platform={platform}_x86_64" for platform in platforms),
    )
    locked = re.split(r"^(?=\w)", (ROOT / "requirements/libvirt.txt").read_text(), flags=re.M)
    wanted = "".join(each for each in locked if each.partition("==")[0] not in CONDA_MODULES)
    with NamedTemporaryFile() as file:
        Path(file.name).write_text(wanted)
        run(*pip, "--no-build-isolation", "--require-hashes", "-r", file.name)
    run(*pip, wheel)


def _copy_conda_modules(prefix: Path, tree: Path) -> None:
    for package in installed_packages(prefix):
        for name in package["files"] if package["name"] in CONDA_MODULES else ():
            if name.startswith(SITE) and not name.endswith(".pyc"):
                _copy(prefix / name, tree / name)


def _bundle_libraries(prefix: Path, tree: Path, python: Path) -> None:
    """Copy the libraries that the binaries need.

    Each binary finds them by a relative path. `LD_LIBRARY_PATH` would also reach ssh and hooks.
    """
    patchelf, binutils = prefix / "bin/patchelf", f"{prefix}/bin/x86_64-conda-linux-gnu-"
    libraries: set[str] = set()
    binaries = [python, *tree.rglob("*.so")]
    while binaries:
        binary = binaries.pop()
        _require_old_glibc(binary, run(f"{binutils}readelf", "--version-info", binary))
        run(f"{binutils}strip", "--strip-unneeded", binary)
        names = run(patchelf, "--print-needed", binary).split()
        needed = {name for name in names if not _GLIBC_LIBRARY.match(name)}
        if needed:
            path = os.path.relpath(tree / "lib", binary.parent)
            run(patchelf, "--force-rpath", "--set-rpath", f"$ORIGIN/{path}", binary)
        else:
            run(patchelf, "--remove-rpath", binary)
        for name in needed - libraries:
            _copy(prefix / "lib" / name, tree / "lib" / name)
            binaries.append(tree / "lib" / name)
        libraries |= needed


def _require_old_glibc(binary: Path, version_info: str) -> None:
    minor = max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", version_info)), default=0)
    if minor > int(GLIBC.partition(".")[2]):
        sys.exit(f"make dist: {binary.name} needs glibc 2.{minor}, which is newer than {GLIBC}")


def _replace_prefix(prefix: Path, tree: Path) -> None:
    """Libraries look below their prefix for configuration and modules, and Python for time zones.

    On another machine, anybody may own the toolchain's path. A binary gets one that only root can
    create, padded to the same length. /usr would offer it the modules of other versions.
    """
    old = bytes(prefix)
    for path in filter(Path.is_file, tree.rglob("*")):
        if old in (content := path.read_bytes()):
            new = b"/nonexistent".ljust(len(old), b"/") if b"\0" in content else b"/usr"
            path.write_bytes(content.replace(old, new))


def _set_modes(tree: Path) -> None:
    for path in (tree, *tree.rglob("*")):
        is_program = path.parent in (tree / "bin", tree / "libexec")
        path.chmod(0o755 if path.is_dir() or is_program else 0o644)


def _copy(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)
