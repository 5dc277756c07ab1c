"""What `make dist` has built, in roots without Python or a compiler, and in the lab's network."""

import os
import re
import shutil
import sys
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from lab import cache, packages, seed
from lab.network import outside_the_lab
from lab.system import call, write
from support.install.builds import CACHE, built
from support.install.machine import in_new_machine
from support.install.main_job import drag_on_the_board, migrate_with_progress
from support.paths import ROOT

pytestmark = pytest.mark.dist

ENTER = 'for each in dev proc; do mount --rbind /$each "$0/$each"; done; exec chroot "$0" "$@"'


@pytest.fixture(scope="module")
def tools(tmp_path_factory):
    log = tmp_path_factory.mktemp("apt") / "log"
    outside_the_lab(packages.install, log, ("gnupg", "lintian", "rpmlint", "strace"))


@pytest.fixture(scope="module")
def debian(tmp_path_factory):
    def install(machine):
        shutil.copy(built("*.deb"), machine.path("/vmferry.deb"))
        machine.as_root("dpkg", "--install", "/vmferry.deb")

    yield from in_new_machine(
        "trixie", tmp_path_factory.mktemp("debian"), ["openssh-client"], install
    )


def test_the_deb_on_debian_13(debian, settled_lab):
    debian.trust(settled_lab)
    assert debian.run("sh", "-c", "command -v python3 || command -v cc").stdout == ""
    assert "complete" in debian.run("cat", "/usr/share/bash-completion/completions/vmferry").stdout
    assert debian.run("/opt/vmferry/libexec/python", "-c", "import libvirt").returncode == 0
    assert debian.run("vmferry", "status", "alpha").stderr == ""
    migrate_with_progress(settled_lab, debian.command("vmferry"), "charlie", "alpha")
    drag_on_the_board(settled_lab, debian.command("vmferry", "alpha"), "alpha")


SIGN = """
import asyncssh, sys
key = asyncssh.read_private_key(sys.argv[1], "passphrase")
assert key.convert_to_public().verify(b"data", key.sign(b"data", key.sig_algorithms[0]))
"""


@pytest.mark.root
@pytest.mark.parametrize("kind", ["ed25519", "ecdsa", "rsa", "rsa -m PEM", "rsa -m PKCS8"])
def test_the_bundled_libraries_use_each_kind_of_key(tmp_path, kind):
    call("ssh-keygen", "-q", "-N", "passphrase", "-f", tmp_path / "id", "-t", *kind.split())
    call(next(ROOT.glob("build/vmferry-*/libexec/python")), "-IBc", SIGN, tmp_path / "id")


def test_the_archive_with_nothing_but_glibc_2_28_and_a_shell(tools, settled_lab, tmp_path):
    program = "import toolchain; print(toolchain.prepare())"
    prefix = Path(call(sys.executable, "-c", program, cwd=ROOT / "packaging").strip())
    root, sysroot = tmp_path, prefix / "x86_64-conda-linux-gnu/sysroot"
    for name in ("bin", "dev", "proc", "tmp", "lib64", "some where"):
        (root / name).mkdir()
    for library in sysroot.glob("lib64/*.so.*"):
        shutil.copy(library, root / "lib64")
    shutil.copy("/bin/busybox", root / "bin/sh")
    call("tar", "-xf", built("*.tar.xz"), "--strip-components=1", "-C", root / "some where")
    config = seed.ssh_config(settled_lab.nodes, "/known_hosts")
    write(root / "root/.ssh/config", config.replace(str(cache.key("operator")), "/id"))
    write(root / "etc/passwd", "root:x:0:0::/root:/bin/sh\n")
    shutil.copy(settled_lab.known_hosts, root / "known_hosts")
    shutil.copy(settled_lab.identity, root / "id")

    enter = ["unshare", "--mount", "sh", "-c", ENTER, str(root)]
    program = "import libvirt, bcrypt, os; print(os.confstr('CS_GNU_LIBC_VERSION'))"
    assert call(*enter, "/some where/libexec/python", "-c", program) == "glibc 2.28\n"
    vmferry = [*enter, "/some where/bin/vmferry"]
    strace = [
        "env",
        "-C",
        "/",
        "strace",
        "-f",
        "--seccomp-bpf",
        "-e",
        "%file",
        "-o",
        root / "trace",
    ]
    migrate_with_progress(settled_lab, [*strace, *vmferry], "charlie", "alpha")
    drag_on_the_board(settled_lab, [*vmferry, "alpha"], "alpha")

    trace = (root / "trace").read_text()
    assert "libgnutls" in trace and "openssl.cnf" in trace
    for folder in (f"{CACHE}/", f"{ROOT}/build"):
        assert folder not in trace
        assert not call("grep", "-rlF", folder, root / "some where", check=False)
    assert "/home/" not in trace  # where conda-forge builds


@pytest.mark.root
def test_the_rpm_installs_into_an_empty_root_and_leaves_no_file(tmp_path):
    rpm = ("rpm", "--root", tmp_path, "--dbpath", "/db")
    call(*rpm, "--install", built("*.rpm"))
    assert (tmp_path / "usr/share/man/man1/vmferry.1.gz").is_file()
    assert (tmp_path / "usr/share/doc/vmferry/docs/safety.md").is_file()
    assert "web1" in call(tmp_path / "opt/vmferry/bin/vmferry", "demo", "status")
    call(tmp_path / "usr/bin/vmferry", "demo", "since", "yesterday 02:00 Europe/Berlin")
    call(*rpm, "--erase", "vmferry")
    assert not call(
        "find", tmp_path / "opt", tmp_path / "usr", "!", "-type", "d", "-o", "-name", "*ferry*"
    )


BUNDLING = {
    *("dir-or-file-in-opt", "embedded-library", "binary-or-shlib-defines-rpath"),
    *("library-without-ldconfig-postin", "library-without-ldconfig-postun"),
    *("non-versioned-file-in-library-package", "shared-library-not-executable"),
    *("files-duplicate", "files-duplicated-waste"),  # texts of licences
    "package-installs-python-pycache-dir",  # nobody compiles for a bundled Python
    # Python and the libraries, as their projects make them:
    *("script-not-executable", "non-executable-script", "binary-or-shlib-calls-gethostbyname"),
    *("library-not-linked-against-libc", "shared-library-lacks-prerequisites"),
    "unusual-interpreter",  # the first line of encodings/rot_13.py
}
DEBIANS_RPMLINT = {
    "invalid-license",  # It knows no licence.
    "manpage-not-compressed",  # It wants bzip2.
    "no-manual-page-for-binary",  # It takes the section of a man page for its name.
    "only-non-binary-in-usr-lib",  # It has no exception for the units in /usr/lib/systemd.
}


PUBLISH = """
import make, pathlib, sys
tree = next(make.BUILD.glob("vmferry-*"))
make.BUILD, make.DIST = (pathlib.Path(sys.argv[1], name) for name in ("build", "dist"))
make.DIST.mkdir()
make.write_deb(tree), make.write_rpm(tree), make.write_checksums()
"""


@pytest.fixture(scope="module")
def publisher(tools):
    """Runs a command in a folder with the packages of somebody who has an address and a key."""
    with TemporaryDirectory(dir=ROOT / "build") as home, TemporaryDirectory() as keys:
        address = "test@vmferry.test"
        own = {"HOME": home, "GNUPGHOME": keys, "DIST_URL": "https://vmferry.test/"}
        own |= {"DIST_MAINTAINER": f"Test <{address}>", "DIST_KEY": address}
        run = partial(call, environment=os.environ | own)
        run("gpg", "--batch", "--passphrase=", "--quick-generate-key", address, "rsa2048", "sign")
        try:
            run("gpg", "--armor", "--output", f"{home}/key", "--export")
            run("rpm", "--import", f"{home}/key")  # Debian's rpm has its database in HOME
            run(sys.executable, "-c", PUBLISH, home, cwd=ROOT / "packaging")
            yield partial(run, cwd=f"{home}/dist")
        finally:
            run("gpgconf", "--kill", "gpg-agent")


@pytest.mark.root
def test_the_signed_checksums_fit_the_signed_packages(publisher):
    publisher("gpg", "--verify", "SHA256SUMS.asc", "SHA256SUMS")
    assert publisher("sha256sum", "--check", "SHA256SUMS").count(": OK") == 2


@pytest.mark.root
@pytest.mark.parametrize("command", ["lintian *.deb", "rpmlint *.rpm"])
def test_linters_object_only_to_the_bundling(publisher, command):
    output = publisher("sh", "-c", command, check=False)
    tags = set(re.findall(r"\b[EW]: (?:vmferry: )?(\S+)", output))
    assert tags & BUNDLING, output
    assert not tags - BUNDLING - DEBIANS_RPMLINT
