"""Reads the stored definitions of the VMs: their config files, and what libvirt has defined.

Each file is read on one node, and on others only if its checksum differs there.
"""

from __future__ import annotations

import re
import shlex
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from backends.doctor.checks.guest import syntax
from backends.doctor.checks.guest.definitions import DEFINED, parse_defined
from backends.doctor.context import CheckContext, cached_per_context
from backends.doctor.probes import QUIET_VIRSH, domain
from backends.doctor.resources import Resource
from backends.domain.model import Domain
from backends.domain.parser import parse_domain, parse_domains
from backends.model.cluster import VM
from backends.model.failures import cite
from backends.model.findings import NO_ANSWER, Facts, Probe

CHECKSUMS = "config files"
_CONTENTS = "contents of config files"
_VARIANTS = "contents of differing config files"
_READ = r"""
for file; do
  shift
  if [ -f "$file" ] && [ -r "$file" ]; then
    set -- "$@" "$file"
  else
    printf '\n#file %s\n' "$file"; cat -- "$file" 2>&1
  fi
done
exec awk 'BEGIN {
  for (n = 1; n < ARGC; n++) {
    printf "\n#file %s\n", ARGV[n]
    while ((more = (getline line <ARGV[n])) > 0) print line
    if (more < 0) exit 1
    close(ARGV[n])
  }
}' "$@"
"""
"""One process reads all files. Of one that cannot be read, cat(1) says why."""
_ERROR_OF_CAT = re.compile(r"(/\S*/)?cat: ")
_NOT_UTF_8 = "\N{REPLACEMENT CHARACTER}"
ABSENT = "No such file or directory"
_DEFINITIONS = "definitions"


def probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield DEFINED
    yield from checksum_probes(context)
    yield from _syntax_probes(context)
    yield from _read(
        _CONTENTS, [path for path, at in _choose_readers(context).items() if at == node]
    )


def further_probes(context: CheckContext, node: str) -> Iterator[Probe]:
    yield from _read(
        _VARIANTS, [p for p in checksums(context, node) if _is_variant(context, p, node)]
    )
    if node in _list_dumps(context):
        yield _list_dumps(context)[node]


def _read(name: str, paths: Sequence[str]) -> Iterator[Probe]:
    if paths:
        yield Probe.of(name, "sh", "-c", _READ, "vmferry", *paths)


def list_paths(context: CheckContext) -> list[str]:
    return sorted({resource.config for _, resource in context.vms if resource.config})


@cached_per_context
def checksum_probes(context: CheckContext) -> tuple[Probe, ...]:
    paths = list_paths(context)
    return (Probe(CHECKSUMS, f"sha256sum -- {shlex.join(paths)}; true"),) if paths else ()


@cached_per_context
def _syntax_probes(context: CheckContext) -> tuple[Probe, ...]:
    paths = {own.config for vm, own in context.vms if vm.node and starts_from_file(own)}
    return (syntax.probe(sorted(filter(None, paths))),) if paths else ()


def starts_from_file(resource: Resource) -> bool:
    """Return whether the agent hands the config file to libvirt as it is."""
    return resource.config is not None and resource.agent.endswith(":VirtualDomain")


@cached_per_context
def _choose_readers(context: CheckContext) -> Mapping[str, str | None]:
    """Return the node on which each file is read first: that of its guest, if it runs."""
    # The choice must hold for all rounds, and the first may show that a standby node only votes.
    ready = {node.name for node in context.cluster.nodes if not node.standby}
    first = next(iter(context.nodes), None)
    hosts = {vm.id: (n for n in context.hosts(vm.id) if n in ready) for vm, _ in context.vms}
    return {r.config: vm.node or next(hosts[vm.id], first) for vm, r in context.vms if r.config}


def _is_variant(context: CheckContext, path: str, node: str) -> bool:
    reader = _choose_readers(context).get(path) or node
    return checksums(context, node).get(path) != checksums(context, reader).get(path)


def checksums(context: CheckContext, node: str) -> Mapping[str, str]:
    return _checksums_by_node(context).get(node, {})


@cached_per_context  # Otherwise each look-up compares the nodes' long, equal answers.
def _checksums_by_node(context: CheckContext) -> Mapping[str, Mapping[str, str]]:
    return {
        node: context.parse_once(parse_checksums, context.output(node, CHECKSUMS).stdout)
        for node in context.facts
    }


def parse_checksums(text: str) -> dict[str, str]:
    """Parse the output of sha256sum(1), which escapes names with a backslash or a newline."""
    found: dict[str, str] = {}
    for line in text.splitlines():
        checksum, _, name = line.partition(" ")
        if line.startswith("\\"):
            checksum, name = checksum[1:], name.replace("\\n", "\n").replace("\\\\", "\\")
        found[name[1:]] = checksum
    return found


def read_file(context: CheckContext, path: str, node: str) -> str | None:
    """Return a config file's content, or the error message of cat(1); `None` without an answer."""
    if _is_variant(context, path, node):
        output = context.output(node, _VARIANTS)
    else:
        output = context.output(_choose_readers(context).get(path) or node, _CONTENTS)
    return context.parse_once(_split_files, output.stdout).get(path) if output.ok else None


def file_probes(paths: Sequence[str]) -> tuple[Probe, ...]:
    """Return what reads these files outside an examination, for `parse_files`."""
    return tuple(_read(_CONTENTS, paths))


def parse_files(facts: Facts) -> dict[str, Domain | None]:
    """Return the domain in each file; `None` if it is missing or unreadable."""
    files = _split_files(facts.outputs.get(_CONTENTS, NO_ANSWER).stdout)
    return {path: parse_domain(content) for path, content in files.items()}


def _split_files(text: str) -> dict[str, str]:
    parts = (part.partition("\n") for part in text.split("\n#file ")[1:])
    return {path: content for path, _, content in parts}


def file_on(context: CheckContext, vm: VM, node: str) -> Domain | None:
    """Return the VM's config file on a node; `None` if it is missing, invalid or not known."""
    path = context.configuration.resources[vm.id].config
    if path is None or path in _rejections(context, node):
        return None
    content = read_file(context, path, node) or ""
    file = context.parse_once(parse_domain, content)
    if file is None or _NOT_UTF_8 not in content:
        return file
    # libvirt 9 takes only UTF-8. Later ones heed a declared encoding, which garbles paths here.
    sources = (*file.boot_files, *(each.source for each in file.devices))
    is_garbled = any(_NOT_UTF_8 in each for each in sources)
    return file if _has_parsed(context, node) and not is_garbled else None


def _has_parsed(context: CheckContext, node: str) -> bool:
    return syntax.END in context.output(node, syntax.NAME).stdout


def _rejections(context: CheckContext, node: str) -> Mapping[str, str]:
    return context.parse_once(syntax.parse_rejections, context.output(node, syntax.NAME).stderr)


def read_error(content: str) -> str | None:
    """Return the reason, if what `read_file` has returned is an error message."""
    return content.rpartition(": ")[2].strip() if _ERROR_OF_CAT.match(content) else None


def is_absent(context: CheckContext, vm: VM, node: str) -> bool:
    """Return whether the node is seen to lack the VM's config file."""
    path = context.configuration.resources[vm.id].config
    return f"'{path}': {ABSENT}" in context.output(node, syntax.NAME).stderr


def why_rejected(context: CheckContext, vm: VM, node: str) -> str | None:
    """Return why libvirt on the node does not accept the VM's config file, if that is known."""
    resource = context.configuration.resources[vm.id]
    if (path := resource.config) is None or not starts_from_file(resource):
        return None
    if error := _rejections(context, node).get(path):
        return f"libvirt rejects {path} ({cite(error)})"
    if _has_parsed(context, node):
        return None
    # Without an answer of the test driver, only the encoding and the XML itself can be judged.
    content = read_file(context, path, node)
    if content is None or read_error(content):
        return None
    if file_on(context, vm, node) is None:
        return f"{path} is not valid domain XML in UTF-8"
    return None


def is_defined(context: CheckContext, name: str, node: str) -> bool:
    """Return whether libvirt on the node is seen to have a persistent domain of this name."""
    return (
        name in context.parse_once(parse_defined, context.output(node, DEFINED.name).stdout).uuids
    )


def identify(context: CheckContext, vm: VM) -> Domain | None:
    """Return the guest or its file, by the answers of the first round alone."""
    reader = _choose_readers(context).get(context.configuration.resources[vm.id].config or "")
    return domain(context, vm.id) or (file_on(context, vm, reader) if reader else None)


@cached_per_context
def _list_dumps(context: CheckContext) -> Mapping[str, Probe]:
    calls: dict[str, list[tuple[str, ...]]] = defaultdict(list)
    for vm, _ in context.vms:
        if (known := identify(context, vm)) is not None:
            for node in context.nodes if known.tpm else vm.nodes:
                if is_defined(context, known.name, node):
                    calls[node].append(
                        (*QUIET_VIRSH, "dumpxml", "--inactive", "--domain", known.name)
                    )
    return {node: Probe.of_each(_DEFINITIONS, its) for node, its in calls.items()}


def definition_on(context: CheckContext, vm: VM, node: str) -> Domain | None:
    """Return libvirt's persistent definition. It is known on the guest's node, and for a VM with a
    TPM on all nodes."""
    known = identify(context, vm)
    dumped = context.parse_once(parse_domains, context.output(node, _DEFINITIONS).stdout)
    return dumped.get(known.name) if known else None
