"""Lists the elements of libvirt's domain schema.

`PYTHONPATH=tests python -m support.doctor.domain_schema [RELEASE…]`, as root, stores these lists.
"""

import sys
from collections import defaultdict
from pathlib import Path

from lxml import etree

from backends.domain.elements import SECTIONS, TYPED_DEVICES
from lab import releases
from support.paths import TESTS

SAMPLES = TESTS / "samples/libvirt"
RNG = "{http://relaxng.org/ns/structure/1.0}"


def list_elements(root: Path) -> set[str]:
    """Return the elements of the schema in this file system, named as in the table."""
    defines, files = defaultdict(list), ["domain.rng"]
    for file in files:
        grammar = etree.parse(root / "usr/share/libvirt/schemas" / file)
        files += {each.get("href") for each in grammar.iter(f"{RNG}include")} - {*files}
        for define in grammar.iter(f"{RNG}define"):
            defines[define.get("name")].append(define)

    def children(pattern, kind):
        for child in pattern:
            if child.tag == RNG + kind:
                yield child
            elif child.tag == f"{RNG}ref":
                yield from children(defines[child.get("name")], kind)
            elif child.tag not in (f"{RNG}element", f"{RNG}attribute"):
                yield from children(child, kind)

    def names(parent):
        for element in children(parent, "element"):
            name = element.get("name")
            if name in SECTIONS:
                yield from (f"{name}/{each}" for each in names(element))
            elif name in TYPED_DEVICES:
                types = [a for a in children(element, "attribute") if a.get("name") == "type"]
                yield from (f"{name} type='{v.text}'" for a in types for v in children(a, "value"))
            elif namespace := element.get("ns"):
                yield f"{namespace.split('/')[-2]}:{name}"
            else:
                yield name

    return {name for domain in children(defines["domain"], "element") for name in names(domain)}


def load(release: str) -> set[str]:
    return set((SAMPLES / f"elements-{release}.txt").read_text().splitlines())


def store(release: str, root: Path) -> None:
    lines = (f"{name}\n" for name in sorted(list_elements(root)))
    (SAMPLES / f"elements-{release}.txt").write_text("".join(lines))


if __name__ == "__main__":
    for release, root in releases.prepare(sys.argv[1:] or releases.RELEASES).items():
        store(release, root.directory)
