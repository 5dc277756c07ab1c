"""Imports asyncssh without the slow parts of its search for optional libraries.

asyncssh looks for optional libraries with `ctypes.util.find_library`. That runs ldconfig, gcc and
ld for each name that is not installed, which takes a quarter of the whole import. It also imports
`cryptography.x509` before it finds that pyOpenSSL is missing, which takes a tenth.
"""

from __future__ import annotations

import ctypes.util
import os
import sys
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

_LOADER_CACHE = Path("/etc/ld.so.cache")
"""Names the libraries that glibc's loader finds without `LD_LIBRARY_PATH`; see ld.so(8)."""


def import_asyncssh() -> None:
    """Meanwhile, `find_library` looks only for libraries that may be installed."""
    if "asyncssh" in sys.modules:
        return
    if find_spec("OpenSSL") is None:
        sys.modules["asyncssh.crypto.x509"] = None  # type: ignore[assignment]  # ImportError at once
    find_library = ctypes.util.find_library
    ctypes.util.find_library = lambda name: find_library(name) if _may_be_installed(name) else None
    try:
        import_module("asyncssh")
    finally:
        ctypes.util.find_library = find_library


def _may_be_installed(name: str) -> bool:
    if os.environ.get("LD_LIBRARY_PATH"):
        return True
    try:
        return os.fsencode(f"lib{name}.") in _LOADER_CACHE.read_bytes()
    except OSError:
        return True
