"""`CONTENTS` and `share/licenses`: each part of the tree with its version and its licence."""

import json
import re
import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from importlib.metadata import Distribution, distributions
from pathlib import Path
from typing import Any

from toolchain import LIBVIRT, PYTHON, SITE, installed_packages, run

_BSD = "redistribution and use in source and binary forms"
_PHRASES = {
    "0BSD": "permission to use, copy, modify, and/or distribute",
    "Apache-2.0": "apache license version 2.0, january 2004",
    "BSD-2-Clause": _BSD,
    "BSD-3-Clause": _BSD,
    "bzip2-1.0.6": _BSD,
    "EPL-2.0": "eclipse public license - v 2.0",
    "GCC-exception-3.1": "gcc runtime library exception version 3.1",
    "GPL-2.0": "gnu general public license version 2, june 1991",
    "GPL-3.0": "gnu general public license version 3, 29 june 2007",
    "LGPL-2.1": "gnu lesser general public license version 2.1, february 1999",
    "LGPL-3.0": "gnu lesser general public license version 3, 29 june 2007",
    "LLVM-exception": "llvm exceptions to the apache 2.0 license",
    "MIT": "permission is hereby granted, free of charge",
    "MIT-0": "permission is hereby granted, free of charge",
    "PSF-2.0": "python software foundation license version 2",
    "Python-2.0": "python software foundation license version 2",
    "Unicode-3.0": "unicode license v3",
    "Zlib": "altered source versions must be plainly marked",
}
"""By which the text of a licence is known from a mere reference to it."""

_LICENCES = {
    "libidn2": "GPL-2.0-or-later OR LGPL-3.0-or-later",
    "libvirt-python": "LGPL-2.1-or-later",
    "p11-kit": "BSD-3-Clause",
    "pyte": "LGPL-3.0-only",
}
"""Where the metadata are wrong, or have no SPDX expression."""

_BORROWED = {
    "gmp": "nettle",
    "libgcc": "libidn2",
    "libidn2": "nettle",
    "libtasn1": "gnutls",
    "pyte": "nettle",
}
"""Packages that lack a text of the GNU project, and one of the toolchain that has it."""

_COMPILED_WHEELS = {"libvirt-python", "lxml", "msgspec", "wcwidth"}
"""Those that were examined for embedded libraries. Only lxml has some."""

_ASK_LXML = """
import ctypes, json
from lxml import etree
library = ctypes.CDLL(etree.__file__)
library.zlibVersion.restype = ctypes.c_char_p
print(json.dumps({
    "libxml2": etree.LIBXML_VERSION,
    "libxslt": etree.LIBXSLT_VERSION,
    "libiconv": divmod(ctypes.c_int.in_dll(library, "_libiconv_version").value, 256),
    "zlib": [library.zlibVersion().decode()],
}))
"""
_CRATES = "THIRDPARTY.yml"
"""In which conda-forge lists the crates of a package, with the texts of their licences."""
_NOT_FOR_LINUX = {"rust-r-efi", "rust-wasi", "rust-wasip2", "rust-wit-bindgen"}
_LICENCE_FILE = re.compile(r"LICEN[CS]E|COPYING|NOTICE|RUNTIME\.LIBRARY")

Conda = dict[str, dict[str, Any]]


@dataclass(frozen=True)
class Part:
    name: str
    version: str
    origin: str
    licence: str
    text: str


def write_contents(parts: Iterable[Part], tree: Path) -> None:
    """Exits if a part lacks the text of its licence."""
    parts = sorted(parts, key=lambda part: (part.name.lower(), part.origin))
    if missing := [f"{part.name} ({part.licence})" for part in parts if not _has_text(part)]:
        sys.exit(f"make dist: no text of the licence of {', '.join(missing)}")
    (tree / "share/licenses").mkdir(parents=True)
    rows = [("NAME", "VERSION", "FROM", "LICENCE")]
    for part in parts:
        rows.append((part.name, part.version, part.origin, part.licence))
        (tree / f"share/licenses/{part.name}-{part.version}.txt").write_text(part.text)
    table = "".join("{:25} {:10} {:16} {}\n".format(*row) for row in rows)
    (tree / "CONTENTS").write_text(f"{table}\nThe texts are share/licenses/NAME-VERSION.txt.\n")


def find_parts(prefix: Path, tree: Path) -> Iterator[Part]:
    """`prefix`: the toolchain. Exits if a binary is of unknown origin."""
    conda = {package["name"]: package for package in installed_packages(prefix)}
    owners = {file: name for name, package in conda.items() for file in package["files"]}
    files = {f"lib/{path.name}" for path in tree.glob("lib/*.so*")} | {f"bin/python{PYTHON}"}
    files -= {f"lib/{path.name}" for path in tree.glob("lib/libvirt*")}
    if unknown := files - owners.keys():
        sys.exit(f"make dist: no package has {sorted(unknown)}")
    for name in {owners[file] for file in files}:
        installed = _licence_files(prefix / file for file in conda[name]["files"])
        text = _read([*_texts_of(conda, name), *installed, *_borrowed(conda, name)])
        licence = _LICENCES.get(name, conda[name]["license"])
        yield Part(name, conda[name]["version"], "conda-forge", licence, text)
    text = _read([prefix / "src/libvirt/COPYING.LESSER"])
    yield Part("libvirt", LIBVIRT, "source", "LGPL-2.1-or-later", text)
    for package in distributions(path=[str(tree / SITE)]):
        yield from _python_parts(conda, package)
    for name, numbers in json.loads(run(tree / "libexec/python", "-IBc", _ASK_LXML)).items():
        version, text = ".".join(map(str, numbers)), _read(_texts_of(conda, name))
        yield Part(name, version, "in lxml", conda[name]["license"], text)


def _python_parts(conda: Conda, package: Distribution) -> Iterator[Part]:
    name, paths = package.name, [Path(file.locate()) for file in package.files or ()]
    origin = "source" if name == "vmferry" else "conda-forge" if name in conda else "PyPI"
    text = _read([*_licence_files(paths), *_borrowed(conda, name)])
    yield Part(name, package.version, origin, _licence(package), text)
    for binary in (path for path in paths if path.suffix == ".so" and path.exists()):
        if origin == "PyPI" and name not in _COMPILED_WHEELS:
            sys.exit(f"make dist: find out which libraries are embedded in {binary}")
        if rust := re.search(rb"rustc version ([\d.]+)", binary.read_bytes()):
            apache = _read(_texts_of(conda, "openssl"))
            yield Part("rust-std", rust[1].decode(), f"in {name}", "MIT OR Apache-2.0", apache)
            yield from _crates(conda, name)


def _crates(conda: Conda, name: str) -> Iterator[Part]:
    listing = _read(path for path in _texts_of(conda, name) if path.name == _CRATES)
    entries = re.split(r"^- (?=package_name:)", listing, flags=re.M)[1:]
    if not entries:
        sys.exit(f"make dist: {name} does not list its crates")
    for entry in entries:
        fields = dict(re.findall(r"^ {0,2}(\w+): (.+)", entry, re.M))
        crate, licence = f"rust-{fields['package_name']}", fields["license"].replace("/", " OR ")
        if crate not in _NOT_FOR_LINUX:
            yield Part(crate, fields["package_version"], f"in {name}", licence, entry)


def _licence(package: Distribution) -> str:
    metadata = package.metadata
    if known := _LICENCES.get(package.name) or metadata["License-Expression"]:
        return known
    is_mit = "License :: OSI Approved :: MIT License" in metadata.get_all("Classifier", [])
    return "MIT" if is_mit else metadata["License"] or "unknown"


def _has_text(part: Part) -> bool:
    """Of licences that are joined by OR, one is enough."""
    text = " ".join(part.text.lower().split())
    licence = re.sub(r"-only|-or-later|[()]", "", part.licence)
    return all(
        any(name in _PHRASES and _PHRASES[name] in text for name in choice.split(" OR "))
        for choice in re.split(" AND | WITH ", licence)
    )


def _texts_of(conda: Conda, name: str) -> list[Path]:
    return sorted(Path(conda[name]["extracted_package_dir"], "info/licenses").rglob("*"))


def _borrowed(conda: Conda, name: str) -> list[Path]:
    return _texts_of(conda, _BORROWED[name]) if name in _BORROWED else []


def _licence_files(paths: Iterable[Path]) -> list[Path]:
    return [path for path in paths if _LICENCE_FILE.match(path.name)]


def _read(paths: Iterable[Path]) -> str:
    texts = (path.read_text(errors="replace") for path in paths if path.is_file())
    return "\n\n".join(dict.fromkeys(texts))
