"""Refuses to adopt a guest that would lose its emulated TPM. Pure.

VirtualDomain undefines a domain and runs it as a transient one. libvirt deletes the TPM's state
both at an undefine and when a transient domain ends, unless it has `persistent_state='yes'`.
Source: "TPM device" of libvirt's domain XML.
"""

from __future__ import annotations

from collections.abc import Mapping

from backends.domain.parser import parse_domain
from backends.model.errors import Refused
from backends.model.text import all_of
from backends.operations.adoption.survey import Presence


def require_persistent_tpm(domain: str, path: str, found: Mapping[str, Presence]) -> None:
    """Raise `Refused` unless the definitions, the files and the running guest all keep the TPM."""

    def loses_state(xml: str | None) -> bool:
        guest = parse_domain(xml)
        return bool(guest and guest.name == domain and guest.tpm and not guest.tpm.persistent)

    steps, places = [], []
    defined = [node for node, there in found.items() if loses_state(there.xml)]
    for node in defined:
        if not found[node].is_defined:
            dump = f"virsh dumpxml --inactive --security-info {domain}"
            steps.append(f"run `{dump} | virsh define /dev/stdin` on {node}")
    if defined:
        places.append(f"with `virsh edit {domain}` on {all_of(defined)}")
    if files := [node for node, there in found.items() if loses_state(there.file)]:
        places.append(f"in {path} on {all_of(files)}")
    if places:
        steps.append(f"add persistent_state='yes' to the TPM's <backend> {', and '.join(places)}")
    if any(loses_state(there.live_xml) for there in found.values()):
        steps.append(f"shut the guest down and run `virsh start {domain}` (a reboot is not enough)")
    if steps:
        raise Refused(
            f"libvirt would delete the TPM of {domain} and its keys when Pacemaker stops or "
            "starts the guest",
            fix=f"{'; '.join(steps)}; then adopt it",
        )
