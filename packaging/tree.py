"""The relocatable tree: vmferry, its Python, and each library that glibc does not have."""

import os
import re
import shutil
import sys
from collections.abc import Iterator
from importlib.metadata import Distribution, distributions
from pathlib import Path

from toolchain import GLIBC, LIBVIRT, PYTHON, ROOT, installed_packages, run

STDLIB = f"lib/python{PYTHON}"
SITE = f"{STDLIB}/site-packages"
COMPLETIONS = {
    "bash": "share/bash-completion/completions/vmferry",
    "zsh": "share/zsh/site-functions/_vmferry",
    "fish": "share/fish/vendor_completions.d/vmferry.fish",
}
MAN_PAGE = "share/man/man1/vmferry.1"

_UNUSED_MODULES = (
    *("site-packages", "__pycache__", "config-*", "test", "_test*", "_xx*", "xx*", "ensurepip"),
    *("venv", "idlelib", "*tkinter*", "turtle*", "*sqlite3*", "*curses*", "*dbm*", "pydoc_data"),
    *("_pyrepl", "_ctypes_test*", "readline*"),
)
_GLIBC_LIBRARY = re.compile(r"(lib(c|m|dl|rt|pthread|util|resolv)|ld-linux[\w-]*)\.so")


def assemble(prefix: Path, wheel: Path, tree: Path) -> None:
    """`prefix`: the toolchain."""
    python = tree / "libexec/python"
    _copy(prefix / f"bin/python{PYTHON}", python)
    shutil.copytree(prefix / STDLIB, tree / STDLIB, ignore=shutil.ignore_patterns(*_UNUSED_MODULES))
    _install_wheels(prefix, wheel, tree / SITE)
    libraries = _bundle_libraries(prefix, tree, python)
    # Nobody may write bytecode under /opt, and packages do not keep the times of files.
    compileall = ("-m", "compileall", "-qf", "--invalidation-mode", "unchecked-hash")
    run(python, "-IB", *compileall, "-s", tree, "-x", r"pygments/lexers/[a-z]", tree / STDLIB)

    _copy(ROOT / "packaging/launcher", tree / "bin/vmferry")
    _copy(ROOT / "docs/vmferry.1", tree / MAN_PAGE)
    _copy(ROOT / "LICENSE", tree / "LICENSE")
    for shell, name in COMPLETIONS.items():
        (tree / name).parent.mkdir(parents=True)
        (tree / name).write_text(run(tree / "bin/vmferry", "completion", shell))
    rows = [*_native_parts(prefix, tree, libraries), *_python_parts(tree)]
    (tree / "CONTENTS").write_text(_contents(rows))


def _install_wheels(prefix: Path, wheel: Path, site: Path) -> None:
    # pip would choose wheels for the glibc of this machine.
    minors = range(17, int(GLIBC.partition(".")[2]) + 1)
    platforms = ["manylinux2014", *(f"manylinux_2_{minor}" for minor in minors)]
    pip = (
        *("micromamba", "run", "--prefix", prefix, "python", "-m", "pip", "install"),
        *("--cache-dir", prefix / "pip-cache", "--target", site, "--no-deps", "--no-compile"),
        *(f"--platform={platform}_x86_64" for platform in platforms),
    )
    run(*pip, "--no-build-isolation", "--require-hashes", "-r", ROOT / "requirements/libvirt.txt")
    run(*pip, wheel)
    for folder in ("bin", "share", "lxml/includes"):
        shutil.rmtree(site / folder, ignore_errors=True)
    for path in site.glob("*.dist-info/direct_url.json"):
        path.unlink()


def _bundle_libraries(prefix: Path, tree: Path, python: Path) -> set[str]:
    """Copy the libraries that the binaries need, and return their names.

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
        for name in needed - libraries:
            _copy(prefix / "lib" / name, tree / "lib" / name)
            binaries.append(tree / "lib" / name)
        libraries |= needed
    return libraries


def _require_old_glibc(binary: Path, version_info: str) -> None:
    minor = max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", version_info)), default=0)
    if minor > int(GLIBC.partition(".")[2]):
        sys.exit(f"make dist: {binary.name} needs glibc 2.{minor}, which is newer than {GLIBC}")


def _native_parts(prefix: Path, tree: Path, libraries: set[str]) -> Iterator[tuple[str, ...]]:
    """Yield a row for each part that is no Python package, and copy the text of its licence."""
    files = {f"bin/python{PYTHON}", *(f"lib/{name}" for name in libraries)}
    for package in installed_packages(prefix):
        if files.intersection(package["files"]):
            texts = Path(package["extracted_package_dir"]) / "info/licenses"
            if texts.is_dir():
                shutil.copytree(texts, tree / "share/licenses" / package["name"])
            yield package["name"], package["version"], "conda-forge", package["license"]
    _copy(prefix / "src/libvirt/COPYING.LESSER", tree / "share/licenses/libvirt/COPYING.LESSER")
    yield "libvirt", LIBVIRT, "source", "LGPL-2.1-or-later"


def _python_parts(tree: Path) -> Iterator[tuple[str, ...]]:
    for package in distributions(path=[str(tree / SITE)]):
        origin = "source" if package.name == "vmferry" else "PyPI"
        yield package.name, package.version, origin, _licence(package)


def _licence(package: Distribution) -> str:
    metadata = package.metadata
    classifiers = [each for each in metadata.get_all("Classifier", []) if "License ::" in each]
    names = " OR ".join(each.rpartition(" :: ")[2] for each in classifiers)
    return metadata["License-Expression"] or names or metadata["License"].splitlines()[0]


def _contents(rows: list[tuple[str, ...]]) -> str:
    table = [("NAME", "VERSION", "FROM", "LICENCE"), *sorted(rows, key=lambda row: row[0].lower())]
    return "".join("{:20} {:10} {:12} {}\n".format(*row) for row in table) + (
        f"\nThe texts of the licences are in share/licenses and {SITE}/*.dist-info.\n"
    )


def _copy(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)
