"""`make dist`: the wheel, the self-contained archive, and a .deb and an .rpm of it, in dist/."""

import os
import platform
import shutil
import sys
import tomllib
from pathlib import Path

from build_version import version
from toolchain import GLIBC, ROOT, prepare, run
from tree import COMPLETIONS, MAN_PAGE, assemble

DIST, BUILD = ROOT / "dist", ROOT / "build"
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
VERSION = version()
HOME = "opt/vmferry"
"""Where the packages install the tree."""
TOOLS = {
    "micromamba": "a single program, from conda-forge",
    "xz": "Debian's package xz-utils",
    "dpkg-deb": "Debian's package dpkg",
    "rpmbuild": "Debian's package rpm",
}
DESCRIPTION = "It has its own Python and libvirt client, under /opt/vmferry."


def main() -> None:
    if missing := [f"{tool} ({hint})" for tool, hint in TOOLS.items() if not shutil.which(tool)]:
        sys.exit(f"make dist: install {', '.join(missing)}")
    if platform.machine() != "x86_64":
        sys.exit("make dist: the toolchain is locked for x86-64 only")
    os.umask(0o022)
    prefix = prepare()
    for folder in (DIST, BUILD):
        shutil.rmtree(folder, ignore_errors=True)
    run(sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", DIST, cwd=ROOT)
    tree = BUILD / f"vmferry-{VERSION}"
    assemble(prefix, next(DIST.glob("*.whl")), tree)
    run("chmod", "-R", "u=rwX,go=rX", tree)
    for write in (write_archive, write_deb, write_rpm):
        write(tree)
    names = sorted(path.name for path in DIST.iterdir())
    (DIST / "SHA256SUMS").write_text(run("sha256sum", *names, cwd=DIST))
    for name in names:
        print(f"{(DIST / name).stat().st_size / 1e6:5.1f} MB  dist/{name}")


def write_archive(tree: Path) -> None:
    archive = DIST / f"{tree.name}-linux-x86_64.tar.xz"
    options = ("--owner=0", "--group=0", "--sort=name", "--use-compress-program=xz -2")
    run("tar", "--create", *options, "--file", archive, "-C", tree.parent, tree.name)


def write_deb(tree: Path) -> None:
    root = BUILD / "deb"
    _stage(tree, root)
    (root / "usr/share/zsh/site-functions").rename(root / "usr/share/zsh/vendor-completions")
    (root / "DEBIAN").mkdir()
    (root / "DEBIAN/control").write_text(f"""\
Package: vmferry
Version: {VERSION}
Architecture: amd64
Maintainer: {PROJECT["authors"][0]["name"]}
Installed-Size: {run("du", "-sk", root).split()[0]}
Depends: libc6 (>= {GLIBC})
Recommends: openssh-client
Section: admin
Priority: optional
Description: {PROJECT["description"]}
 {DESCRIPTION}
""")
    run("dpkg-deb", "--root-owner-group", "-Zxz", "-z1", "--build", root, DIST)


def write_rpm(tree: Path) -> None:
    root, spec = BUILD / "rpm/root", BUILD / "rpm/vmferry.spec"
    files = _stage(tree, root)
    # The folders of a shell that is not installed belong to no other package.
    folders = [
        f"%dir /usr/{folder}" for name in COMPLETIONS.values() for folder in Path(name).parents[:2]
    ]
    listing = "\n".join([*folders, *files])
    spec.write_text(f"""\
%define __os_install_post %nil
%define _build_id_links none
%define _binary_payload w1.xzdio
Name: vmferry
Version: {VERSION}
Release: 1
Summary: {PROJECT["description"]}
License: {PROJECT["license"]}, and those in /{HOME}/CONTENTS
AutoReqProv: no
Requires: (glibc >= {GLIBC} if glibc)
Recommends: openssh-clients

%description
{DESCRIPTION}

%install
cp -al '{root}/.' %buildroot

%files
%defattr(-,root,root)
{listing}
""")
    run("rpmbuild", "-bb", "--define", f"_topdir {spec.parent}", spec)
    shutil.move(next(spec.parent.glob("RPMS/*/*.rpm")), DIST)


def _stage(tree: Path, root: Path) -> list[str]:
    """Lay out the files of a package under `root`, and return their installed paths."""
    shutil.copytree(tree, root / HOME, copy_function=os.link)
    links = ("bin/vmferry", MAN_PAGE, *COMPLETIONS.values())
    for name in links:
        (root / "usr" / name).parent.mkdir(parents=True)
        (root / "usr" / name).symlink_to(f"/{HOME}/{name}")
    return [f"/{HOME}", *(f"/usr/{name}" for name in links)]


if __name__ == "__main__":
    main()
