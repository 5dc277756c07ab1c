"""Commands that store a domain's definition, in libvirt or in a file."""

from __future__ import annotations

from hashlib import sha256

from backends.model.commands.guest_commands import LIBVIRT_URI, VIRSH
from backends.model.meaning import Meaning, Verb
from backends.model.plan import Command

LIBVIRT_FOLDER = "/etc/libvirt/qemu"
"""Where libvirt stores the domains that it has defined."""


def set_autostart(domain: str, node: str, *, on: bool) -> Command:
    words = ("autostart", *(() if on else ("--disable",)), "--domain", domain)
    purpose = f"{'enable' if on else 'disable'} libvirt's autostart for {domain} on {node}"
    return Command(
        (*VIRSH, *words),
        purpose,
        node,
        meaning=Meaning(
            Verb.ENABLE_AUTOSTART if on else Verb.DISABLE_AUTOSTART, node=node, name=domain
        ),
    )


DEFINE_RUNNING = (
    f'virsh -c {LIBVIRT_URI} dumpxml --inactive --security-info --domain "$1"'
    f" | virsh -c {LIBVIRT_URI} define /dev/stdin"
)


def define(domain: str, node: str, file: str | None) -> Command:
    """Let libvirt keep the domain: as a file has it, or else as it runs. Its guest is untouched."""
    argv = (
        (*VIRSH, "define", "--file", file)
        if file
        else ("sh", "-c", DEFINE_RUNNING, "vmferry", domain)
    )
    source = f"from {file}" if file else "as it runs"
    return Command(argv, f"define {domain} in libvirt on {node}, {source}", node)


DEFINE_INPUT = ("sh", "-c", f"cat | virsh -c {LIBVIRT_URI} define /dev/stdin")
"""The standard input of an SSH session may be a socket, which virsh cannot open."""


def define_xml(domain: str, node: str, xml: str, how: str = "as it runs") -> Command:
    """Give libvirt this definition of the domain. A running guest is untouched."""
    return Command(DEFINE_INPUT, f"define {domain} in libvirt on {node}, {how}", node, stdin=xml)


CREATE_FILE = (
    'set -e; mkdir -p "${1%/*}/"; new=$(mktemp "$1.XXXXXX"); '
    'if cat >"$new" && chmod "$2" "$new" && '
    'echo "$3  $new" | sha256sum -c --status && sync "$new"; then mv -nT "$new" "$1" || :; fi; '
    'rm -f "$new"; echo "$3  $1" | sha256sum -c --quiet >&2'
)


def create_definition(path: str, xml: str, node: str, *, has_secrets: bool = False) -> Command:
    """Create a definition file atomically, without replacing an existing file. The command succeeds
    if the file has this content afterwards, so several nodes may share the file."""
    mode = "600" if has_secrets or "passw" in xml.lower() else "644"
    argv = ("sh", "-c", CREATE_FILE, "vmferry", path, mode, sha256(xml.encode()).hexdigest())
    return Command(argv, f"write the definition to {path} on {node}", node, stdin=xml)


REPLACE_FILE = (
    'set -e; has() { [ "$(sha256sum <"$1")" = "$2  -" ]; }; '
    'if has "$1" "$3"; then cat >/dev/null; exit; fi; '
    'file=$(readlink -ev -- "$1"); dir=$(mktemp -d "$file.XXXXXX"); '
    'clean() { rm -rf "$dir"; }; trap clean EXIT; '
    'cp -a "$file" "$dir/old"; cp -a "$file" "$dir/new"; chmod "$5" "$dir/new"; '
    'cat >"$dir/new"; has "$dir/new" "$3"; sync "$dir/old" "$dir/new"; '
    'has "$file" "$2" || { echo "$1 has changed since the plan" >&2; exit 1; }; '
    'mv -fT "$dir/old" "$4"; mv -fT "$dir/new" "$file"; sync "${file%/*}/" || :'
)


def replace_definition(
    path: str, old: str, new: str, node: str, *, gains_secrets: bool = False
) -> Command:
    """Replace a file atomically if it still has the old content, and keep a copy of that. Owner,
    mode and symbolic links stay. This succeeds if it has the new one, so nodes may share it."""
    sums = [sha256(each.encode()).hexdigest() for each in (old, new)]
    backup, mode = f"{path}.{sums[0][:8]}.bak", "go=" if gains_secrets else "u+r"
    argv = ("sh", "-c", REPLACE_FILE, "vmferry", path, *sums, backup, mode)
    purpose = f"update {path} on {node}, and keep the old file as {backup}"
    return Command(argv, purpose, node, stdin=new)
