"""The records of an incident in one small file, which can be judged again without a lab."""

from __future__ import annotations

import bz2
import io
import json
import re
import subprocess
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Self

from backends.history.inputs.fencings import BOOT_TIME, HISTORY, parse_boot_time, parse_history
from backends.history.inputs.pe_files import DIRECTORY, PeFile
from backends.history.inputs.transition import TransitionInput, read_input
from backends.model.timeline import Entry
from lab import Lab
from support.incidents.truth import Link, Truth

_INPUT = re.compile(r"(\w+)/(pe-\w+-\d+)\.xml")


@dataclass(frozen=True, slots=True)
class Kept:
    truth: Truth
    inputs: Sequence[TransitionInput]
    fencings: Sequence[Entry]

    @classmethod
    def read(cls, file: Path) -> Self:
        texts: dict[str, tuple[bytes, float]] = {}
        with tarfile.open(file) as archive:
            for member in archive:
                content = archive.extractfile(member)
                assert content is not None
                texts[member.name] = content.read(), member.mtime
        said = json.loads(texts["truth.json"][0])
        links = tuple(Link(**each) for each in said.pop("links"))
        boot, _ = texts.get("boot.txt", (b"", 0.0))
        return cls(
            Truth(links=links, **said),
            sorted(_inputs(texts), key=lambda each: each.at),
            parse_history(texts["fencings.xml"][0], parse_boot_time(boot)),
        )


def _inputs(texts: Mapping[str, tuple[bytes, float]]) -> Iterator[TransitionInput]:
    for name, (text, at) in texts.items():
        if name == "present.xml":
            yield read_input(text, None, at)
        elif (found := _INPUT.fullmatch(name)) is not None:
            yield read_input(text, PeFile(found[1], f"{found[2]}.bz2", at, len(text)))


def keep(lab: Lab, nodes: Sequence[str], truth: Truth, file: Path, now: float) -> None:
    """Of these nodes, with the truth beside it."""
    file.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(file, "w:xz", format=tarfile.PAX_FORMAT) as archive:
        _add(archive, "truth.json", json.dumps(asdict(truth)).encode(), now)
        _add(archive, "fencings.xml", lab.cluster.ask(*HISTORY).encode(), now)
        _add(archive, "boot.txt", lab.cluster.ask(*BOOT_TIME).encode(), now)
        _add(archive, "present.xml", lab.cluster.ask("cibadmin", "--query").encode(), now)
        for node in nodes:
            words = ("tar", "--create", "--format=posix", f"--directory={DIRECTORY}", ".")
            packed = subprocess.run(
                lab.members[node].command(*words), capture_output=True, check=True
            )
            with tarfile.open(fileobj=io.BytesIO(packed.stdout)) as recorded:
                for member in recorded:
                    content = recorded.extractfile(member)
                    if content is not None and member.name.endswith(".bz2"):
                        name = f"{node}/{Path(member.name).with_suffix('.xml').name}"
                        _add(archive, name, bz2.decompress(content.read()), member.mtime)


def _add(archive: tarfile.TarFile, name: str, content: bytes, at: float) -> None:
    member = tarfile.TarInfo(name)
    member.size, member.mtime = len(content), at
    archive.addfile(member, io.BytesIO(content))
