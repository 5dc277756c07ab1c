"""The grammar for several VMs: names and `tag:NAME`, separated by commas. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct

from backends.model.cluster import Cluster
from backends.model.errors import Unknown
from backends.model.names import TAG, looks_like_list, resolve


class VMList(Struct, frozen=True):
    """A list whose tags have been expanded. Operations get only its names, so a VM that is tagged
    later never joins one that was confirmed."""

    named: tuple[str, ...]
    """The items that are not tags, as they were typed."""
    tagged: Mapping[str, tuple[str, ...]]
    """The ids of the VMs, by tag."""

    @property
    def members(self) -> tuple[str, ...]:
        """The VMs that have any of the tags."""
        return tuple(dict.fromkeys(vm for vms in self.tagged.values() for vm in vms))

    @property
    def names(self) -> tuple[str, ...]:
        return (*self.named, *self.members)

    @property
    def is_single(self) -> bool:
        """Whether it is one name. A tag never is, so that scripts get one form of JSON for it."""
        return len(self.named) == 1 and not self.tagged


def parse_list(cluster: Cluster, words: Sequence[str]) -> VMList:
    """Split the words and expand their tags. Raises `Unknown` for a tag that no VM has."""
    named: list[str] = []
    tagged: dict[str, tuple[str, ...]] = {}
    for word in words:
        for item in _split(cluster, word):
            if item.casefold().startswith(TAG) and is_list(cluster, item):
                tag = _find_tag(cluster, item[len(TAG) :])
                tagged[tag] = tuple(vm.id for vm in cluster.vms if tag in vm.tags)
            else:
                named.append(item)
    return VMList(tuple(named), tagged)


def is_list(cluster: Cluster, word: str) -> bool:
    """Return whether the word has a comma or a tag. libvirt allows both in the name of a domain,
    and such a name stays a name."""
    if not looks_like_list(word):
        return False
    names = {name.casefold() for vm in cluster.vms for name in (vm.id, vm.domain) if name}
    return word.casefold() not in names


def list_tags(cluster: Cluster) -> list[str]:
    """Return the tags that VMs have, sorted."""
    return sorted({tag for vm in cluster.vms for tag in vm.tags})


def complete_list(typed: str, vms: Iterable[str], tags: Iterable[str]) -> list[str]:
    """Return the lists that result if the last item is completed."""
    *earlier, last = typed.split(",")
    items = {*vms, *(TAG + tag for tag in tags)} - {*earlier}
    return [",".join([*earlier, item]) for item in sorted(items) if item.startswith(last)]


def _split(cluster: Cluster, word: str) -> list[str]:
    if not is_list(cluster, word):
        return [word]
    return [item.strip() for item in word.split(",") if item.strip()] or [word]


def _find_tag(cluster: Cluster, typed: str) -> str:
    tags = list_tags(cluster)
    if not tags:
        raise Unknown(
            "no VM in this cluster has a tag",
            fix="create one with `pcs tag create TAG VM…` or `crm configure tag TAG VM…`",
        )
    try:
        return resolve(typed, dict.fromkeys(tags), "tag")
    except Unknown as error:
        # The tag may exist, with only other resources in it.
        raise Unknown(f"no VM has the tag {typed!r}", fix=error.fix) from None
