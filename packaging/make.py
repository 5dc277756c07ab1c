"""`make dist`: the wheel, the self-contained archive, and a .deb and an .rpm of it, in dist/."""

import gzip
import os
import platform
import shutil
import sys
import textwrap
import tomllib
from datetime import UTC, datetime
from email.utils import format_datetime
from pathlib import Path

from build_version import commit, version
from toolchain import GLIBC, ROOT, prepare, run
from tree import COMPLETIONS, MAN_PAGE, MANUAL, UNIT, assemble

DIST, BUILD = ROOT / "dist", ROOT / "build"
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
VERSION = version()
TIME = found[0] if (found := commit()) else datetime.now(UTC)
MAINTAINER = (
    os.environ.get("DIST_MAINTAINER") or f"{PROJECT['authors'][0]['name']} <root@localhost>"
)
URL, KEY = os.environ.get("DIST_URL"), os.environ.get("DIST_KEY")
DOC = f"usr/{MANUAL}"
HOME = "opt/vmferry"
"""Where the packages install the tree."""
TOOLS = {
    "micromamba": "a single program, from conda-forge",
    "xz": "Debian's package xz-utils",
    "dpkg-deb": "Debian's package dpkg",
    "rpmbuild": "Debian's package rpm",
    **({"gpg": "Debian's package gnupg", "rpmsign": "Debian's package rpm"} if KEY else {}),
}
SUMMARY = "Live migration of virtual machines in Pacemaker clusters"
DESCRIPTION = textwrap.fill(
    f"{PROJECT['description']}. The package has its own Python and libvirt client, under /{HOME}."
    " The file CONTENTS there lists the bundled parts and their licenses."
)
CHANGES = f"See /{DOC}/NEWS.gz."


def main() -> None:
    if missing := [f"{tool} ({hint})" for tool, hint in TOOLS.items() if not shutil.which(tool)]:
        sys.exit(f"make dist: install {', '.join(missing)}")
    if platform.machine() != "x86_64":
        sys.exit("make dist: the toolchain is locked for x86-64 only")
    os.umask(0o022)
    prefix = prepare()
    for folder in (DIST, BUILD):
        shutil.rmtree(folder, ignore_errors=True)
    BUILD.mkdir()
    BUILD.chmod(0o755)  # a setgid bit would be inherited
    run(sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", DIST, cwd=ROOT)
    tree = BUILD / f"vmferry-{VERSION}"
    assemble(prefix, next(DIST.glob("*.whl")), tree)
    for write in (write_archive, write_deb, write_rpm):
        write(tree)
    for path in sorted(DIST.iterdir()):
        print(f"{path.stat().st_size / 1e6:5.1f} MB  dist/{path.name}")
    write_checksums()


def write_checksums() -> None:
    """Their signature vouches for every file."""
    names = sorted(path.name for path in DIST.iterdir())
    (DIST / "SHA256SUMS").write_text(run("sha256sum", *names, cwd=DIST))
    if KEY:
        run("gpg", "--local-user", KEY, "--armor", "--detach-sign", DIST / "SHA256SUMS")


def write_archive(tree: Path) -> None:
    archive = DIST / f"{tree.name}-linux-x86_64.tar.xz"
    options = ("--owner=0", "--group=0", "--sort=name", "--use-compress-program=xz -2")
    run("tar", "--create", *options, "--file", archive, "-C", tree.parent, tree.name)


def write_deb(tree: Path) -> None:
    root = BUILD / "deb"
    _stage(tree, root, link=f"/{HOME}/bin/vmferry")
    (root / "usr/share/zsh/site-functions").rename(root / "usr/share/zsh/vendor-completions")
    _write_gzip(
        root / DOC / "changelog.gz",
        f"vmferry ({VERSION}) unstable; urgency=medium\n\n  * {CHANGES}\n\n"
        f" -- {MAINTAINER}  {format_datetime(TIME)}\n",
    )
    (root / DOC / "copyright").write_text(f"""\
Copyright {TIME.year} {PROJECT["authors"][0]["name"]}

vmferry's licence is /usr/share/common-licenses/{PROJECT["license"]}.
/{HOME}/CONTENTS lists the bundled parts and their licences.
""")
    sums = run("find", "opt", "usr", "-type", "f", "-exec", "md5sum", "{}", "+", cwd=root)
    (root / "DEBIAN").mkdir()
    (root / "DEBIAN/md5sums").write_text(sums)
    (root / "DEBIAN/control").write_text(f"""\
Package: vmferry
Version: {VERSION}
Architecture: amd64
Maintainer: {MAINTAINER}
Installed-Size: {run("du", "-sk", root).split()[0]}
Depends: libc6 (>= {GLIBC})
Recommends: openssh-client
Section: admin
Priority: optional
{_url_field("Homepage")}Description: {SUMMARY}
{textwrap.indent(DESCRIPTION, " ")}
""")
    run("dpkg-deb", "--root-owner-group", "-Zxz", "-z1", "--build", root, DIST)


def write_rpm(tree: Path) -> None:
    root, spec = BUILD / "rpm/root", BUILD / "rpm/vmferry.spec"
    files = _stage(tree, root, link=f"../../{HOME}/bin/vmferry")
    # The folders of a shell that is not installed belong to no other package.
    folders = [
        f"%dir /usr/{folder}" for name in COMPLETIONS.values() for folder in Path(name).parents[:2]
    ]
    listing = "\n".join([*folders, *files])
    spec.write_text(f"""\
%define __os_install_post %nil
%define _buildhost localhost
%define _build_id_links none
%define _binary_payload w1.xzdio
Name: vmferry
Version: {VERSION}
Release: 1
Summary: {SUMMARY}
Group: Applications/System
{_url_field("URL")}Packager: {MAINTAINER}
License: {PROJECT["license"]} AND LicenseRef-bundled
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

%changelog
* {TIME:%a %b %d %Y} {MAINTAINER} - {VERSION}-1
- {CHANGES}
""")
    run("rpmbuild", "-bb", "--define", f"_topdir {spec.parent}", spec)
    package = next(spec.parent.glob("RPMS/*/*.rpm"))
    if KEY:
        macros = (f"--define=__gpg {shutil.which('gpg')}", f"--define=_gpg_name {KEY}")
        run("rpmsign", *macros, "--addsign", package)
    shutil.move(package, DIST)


def _stage(tree: Path, root: Path, link: str) -> list[str]:
    """Lay out the files of a package under `root`, and return their installed paths.

    `link`: to the command. Debian wants it absolute, and RPM relative.
    """
    shutil.copytree(tree, root / HOME, copy_function=os.link)
    (root / "usr/bin").mkdir(parents=True)
    (root / "usr/bin/vmferry").symlink_to(link)
    for name in (UNIT, *COMPLETIONS.values()):
        (root / "usr" / name).parent.mkdir(parents=True)
        shutil.copy(tree / name, root / "usr" / name)
    _write_gzip(root / f"usr/{MAN_PAGE}.gz", (tree / MAN_PAGE).read_text())
    shutil.copytree(tree / MANUAL, root / DOC)
    _write_gzip(root / DOC / "NEWS.gz", (ROOT / "CHANGELOG.md").read_text())
    names = ("bin/vmferry", f"{MAN_PAGE}.gz", UNIT, *COMPLETIONS.values())
    return [f"/{HOME}", f"/{DOC}", *(f"/usr/{name}" for name in names)]


def _write_gzip(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(gzip.compress(text.encode(), mtime=0))


def _url_field(name: str) -> str:
    return f"{name}: {URL}\n" if URL else ""


if __name__ == "__main__":
    main()
