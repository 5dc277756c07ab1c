"""The programs of the profile `enterprise`: libvirt's modular daemons, and German messages.

They are built once for each version of libvirt. `files/stacks/enterprise.sh` configures the node.
"""

from __future__ import annotations

import hashlib
import shutil
import tempfile
from pathlib import Path

from lab import cache, files, packages
from lab.system import call, write

NAME = "enterprise"
DAEMONS = (
    "virtqemud",
    "virtproxyd",
    "virtstoraged",
    "virtnetworkd",
    "virtsecretd",
    "virtnodedevd",
    "virtnwfilterd",
)
ENABLED_SOCKETS = "/etc/lab-sockets"
"""Has an empty file for each socket unit that is enabled on the node."""
BUILD_PACKAGES = (
    *("dpkg-dev", "libxml2-utils", "locales", "meson", "ninja-build", "pkgconf"),
    *("python3-docutils", "rpcsvc-proto", "xsltproc"),
    *("libglib2.0-dev", "libgnutls28-dev", "libpciaccess-dev", "libtirpc-dev", "libudev-dev"),
    *("libxml2-dev", "libyajl-dev"),
)


def prepare() -> Path:
    """Return the directory with the built files, and build it if it is missing. Raises LabError."""
    script = files.text("enterprise/build.sh")
    version = call("dpkg-query", "-W", "-f", "${Version}", "libvirt0")
    recipe = hashlib.sha256(" ".join((script, version, *DAEMONS)).encode()).hexdigest()[:8]
    layer = cache.DIRECTORY / f"{NAME}-{recipe}"
    with cache.locked(NAME):
        if not layer.is_dir():
            _build(script, layer)
    return layer


def copy_to(upper: Path) -> None:
    """Put the programs on a node's new disk, and enable their sockets."""
    shutil.copytree(prepare(), upper, symlinks=True, dirs_exist_ok=True)
    write(upper / "usr/sbin/socket-unit", files.text("enterprise/socket_unit.py"), 0o755)
    for unit in (*DAEMONS, "virtproxyd-tcp"):
        write(upper / ENABLED_SOCKETS.lstrip("/") / f"{unit}.socket", "")


def _build(script: str, layer: Path) -> None:
    with cache.locked():
        packages.install(cache.DIRECTORY / "apt.log", BUILD_PACKAGES)
    with tempfile.TemporaryDirectory(dir=cache.DIRECTORY) as work:
        built = Path(work, "layer")
        # meson and ninja print their errors to standard output.
        words = ("bash", "-s", built, *DAEMONS)
        stdin = f"{{\n{script}\n}} </dev/null >&2"
        call(*words, stdin=stdin, cwd=work, environment=packages.APT_ENVIRONMENT)
        built.rename(layer)
