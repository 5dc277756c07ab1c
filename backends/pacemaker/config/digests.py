"""The digests of a resource's parameters, by which the scheduler notices a change. Pure.

Which parameters count depends on the operation and on the release. All the ways are tried, since a
recorded digest can equal only the one that was computed in the same way.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import lru_cache
from hashlib import md5
from itertools import product

from backends.pacemaker.config.resolver import Primitive, ResolvedConfig
from backends.pacemaker.dates import parse_duration

_Parameters = tuple[tuple[str, str], ...]
_Filter = tuple[bool, str]
"""Whether the parameters in a list are the ones that count, and that list."""

_LISTS = (("op-force-restart", True), ("op-secure-params", False))
_ALWAYS = ((False, ""), (False, "passwd password user"))
"""The second one is for unfencing."""
_IGNORED = ("id", "crm_feature_set", "op-digest", "on_node", "on_node_uuid", "pcmk_external_ip")
_OF_FENCER = ("pcmk_", "provides", "stonith-timeout")
_ENTITIES = {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;"}
_ESCAPES = (
    str.maketrans(_ENTITIES | {"'": "&apos;", "\t": "    ", "\n": "\\n", "\r": "\\r"}),
    str.maketrans(_ENTITIES | {"\t": "&#x09;", "\n": "&#x0A;", "\r": "&#x0D;"}),
)
"""Those of older releases, and of newer ones."""


def translate_digests(
    old: ResolvedConfig, new: ResolvedConfig
) -> Iterator[tuple[str, Mapping[str, str]]]:
    """For the resources whose values differ between two copies of a CIB, yield the id, and by each
    digest that the old parameters may have, that of the new ones."""
    filters: dict[str, set[_Filter]] = {}
    for history in old.root.iter("lrm_resource"):
        own = filters.setdefault(history.get("id", "").partition(":")[0], set())
        own.update((counts, op.get(key, "")) for op in history for key, counts in _LISTS)
    general = _list_general_timeouts(old)
    for was, now in zip(old.primitives(), new.primitives(), strict=True):
        pairs = set(zip(_list_parameters(was), _list_parameters(now), strict=True))
        if all(before == after for before, after in pairs):
            continue
        ways = product(pairs, _list_timeouts(was, general), {*_ALWAYS, *filters.get(was.id, ())})
        for (before, after), timeout, chosen in ways:
            digests = (_compute(each + timeout, chosen) for each in (before, after))
            yield was.id, dict(zip(*digests, strict=True))


def _list_parameters(primitive: Primitive) -> Iterator[_Parameters]:
    """Those on each node, alone and with those of each operation."""
    config = primitive.configured
    extras = [{}, *(config.values(op, "instance_attributes") for op in primitive.entries)]
    for node in config.nodes.values() if primitive.hangs_on_rules() else [None]:
        own = primitive.parameters_on(node)
        yield from (tuple({**extra, **own}.items()) for extra in extras)


def _list_general_timeouts(config: ResolvedConfig) -> set[str | None]:
    pairs = config.root.iterfind("configuration//nvpair")
    endings = ("timeout", "cluster-delay")
    return {pair.get("value") for pair in pairs if pair.get("name", "").endswith(endings)}


def _list_timeouts(primitive: Primitive, general: set[str | None]) -> set[_Parameters]:
    """The timeout of a recurring operation counts as a parameter."""
    said = general | {op.get("timeout") for op in primitive.entries}
    seconds = filter(None, map(parse_duration, {"20s", *said}))
    return {(), *((("CRM_meta_timeout", str(round(each * 1000))),) for each in seconds)}


@lru_cache(maxsize=4096)
def _compute(parameters: _Parameters, chosen: _Filter) -> tuple[str, ...]:
    counts, names = chosen[0], {*chosen[1].split()}
    kept = [(k, v) for k, v in sorted(parameters) if (k in names) is counts and k not in _IGNORED]
    of_agent = [(name, value) for name, value in kept if not name.startswith(_OF_FENCER)]
    digests = []
    for pairs, escapes in product((kept, of_agent), _ESCAPES):
        text = "".join(f' {name}="{value.translate(escapes)}"' for name, value in pairs)
        digests.append(md5(f" <parameters{text}/>\n".encode(), usedforsecurity=False).hexdigest())
    return tuple(digests)
