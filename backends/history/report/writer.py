"""Pack a cluster's records into an archive without secrets, in crm_report's layout.

::

    vmferry-report/vmferry.json           `Manifest`
    vmferry-report/report.md
    vmferry-report/fencing-history.xml
    vmferry-report/NODE/cib.xml           with status; in the folder of the DC
    vmferry-report/NODE/pengine/pe-*.bz2  with their exact dates
    vmferry-report/NODE/vmferry-*.txt     `PRINTED_LOG` and `GUEST_ENDS`
"""

from __future__ import annotations

import asyncio
import bz2
import io
import json
import re
import tarfile
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from itertools import groupby, pairwise
from typing import Literal

import msgspec

from backends.aio.threads import run_in_thread
from backends.history.inputs import fencings, guest_ends, logged_times
from backends.history.inputs.pe_files import PeFile
from backends.history.remote import NodeHistory
from backends.history.report import contents
from backends.history.report.masking import ArchiveMask
from backends.history.why.latest import MOST_FILES
from backends.logs.diagnosis import CANDIDATES
from backends.model.errors import VmferryError
from backends.model.explanation import BEFORE_S
from backends.model.logs import Level, LogRequest
from backends.model.text import with_reason
from backends.model.update import drop_update

_AT_ONCE = 50
_JOURNAL = re.compile(r"(?:#:\w+ )?journal:(?=\{)")
_MODES: dict[str, Literal["w", "w:gz", "w:bz2", "w:xz"]] = {
    ".tar": "w",
    ".bz2": "w:bz2",
    ".xz": "w:xz",
}


class ArchiveWriter:
    """`missing`: a sentence for each thing that the cluster did not provide."""

    def __init__(self, record: NodeHistory) -> None:
        self.missing: list[str] = []
        self._record = record
        self._files: dict[str, tuple[bytes, float | None]] = {}
        self._mask = ArchiveMask(record.agents)

    async def pack(self, markdown: str, since: float, suffix: str) -> bytes:
        """Return the archive, compressed as `suffix` says. Raises what `present` raises."""
        record = self._record
        await record.ready()
        cib, now = await record.current()
        present = await record.present()
        # If nothing has happened to a VM since then, `why` searches so many older inputs.
        older = sum(file.at <= since for file in record.files)
        files = record.files[max(0, older - 1 - MOST_FILES) :]
        self._mask.learn_rules(cib)
        await self._add_inputs(await self._fetch_inputs(files))
        masked_cib = await run_in_thread(self._mask.mask_xml, cib, now)
        with self._noting("the fencing history"):
            history = (await record.site.ask(None, fencings.HISTORY)).stdout
            self._add(contents.FENCING_HISTORY, self._mask.mask_xml(history, now))
            if fencings.has_uptimes(history):
                self.missing.append("this Pacemaker records no dates in its fencing history")
        mask, domains = self._mask.mask_text, await record.domains(present.cib.vms)
        starts = sorted({at - BEFORE_S for at in (since, *(file.at for file in files[:1]))})
        names = tuple({*domains.values(), *(vm.id for vm in present.cib.vms)})
        nodes = [node for node in record.nodes if node not in record.unreachable]
        await asyncio.gather(*(self._add_logs(node, starts, names, mask) for node in nodes))
        for node, why in record.unreachable.items():
            self.missing.append(with_reason(f"the records of {node} were not collected", why))
        self.missing = [mask(each) for each in self.missing]
        manifest = contents.Manifest(contents.FORMAT, now, domains, tuple(self.missing))
        self._add("report.md", self._mask.mask_markdown(markdown).encode())
        self._add(f"{present.dc or record.nodes[0]}/cib.xml", masked_cib)
        self._add(contents.MANIFEST, msgspec.json.encode(manifest))
        return await run_in_thread(self._tar, now, suffix)

    def _add(self, name: str, data: bytes, at: float | None = None) -> None:
        self._files[name] = data, at

    @contextmanager
    def _noting(self, what: str) -> Iterator[None]:
        try:
            yield
        except VmferryError as error:
            self.missing.append(with_reason(f"{what} could not be collected", error.what))

    async def _fetch_inputs(self, files: Sequence[PeFile]) -> dict[PeFile, bytes]:
        """Return the inputs compressed, since all are kept until the mask knows all rules."""
        fetched = {}
        for node, of_node in groupby(files, key=lambda file: file.node):
            own = list(of_node)
            for start in range(0, len(own), _AT_ONCE):
                texts = await self._record.texts(node, own[start : start + _AT_ONCE])
                for file, text in texts.items():
                    with self._noting(f"{file.name} of {node}"):
                        if isinstance(text, VmferryError):
                            raise text
                        await run_in_thread(self._mask.learn_rules, text)
                        fetched[file] = await run_in_thread(zlib.compress, text, 1)
        return fetched

    async def _add_inputs(self, inputs: Mapping[PeFile, bytes]) -> None:
        for file, packed in inputs.items():
            with self._noting(f"{file.name} of {file.node}"):
                masked = await run_in_thread(self._mask.mask_xml, zlib.decompress(packed), file.at)
                data = await run_in_thread(bz2.compress, masked)
                self._add(f"{file.node}/pengine/{file.name}", data, file.at)

    async def _add_logs(
        self,
        node: str,
        starts: Sequence[float],
        domains: tuple[str, ...],
        mask: Callable[[str], str],
    ) -> None:
        """Each span has its own request, so that a long past cannot crowd out the last hours."""
        wanted = ("|".join((CANDIDATES, *logged_times.request(0).patterns)),)
        lines: list[str] = []
        for since, until in pairwise([*starts, None]):
            with self._noting(f"the {'older ' if until else ''}logs of {node}"):
                request = LogRequest(
                    since or 0, until, level=Level.INFO, domains=domains, patterns=wanted
                )
                lines += await self._record.read_log(node, request)
        text = "\n".join(_mask_line(line, mask) for line in lines)
        self._add(f"{node}/{contents.PRINTED_LOG}", text.encode(errors="replace"))
        with self._noting(f"QEMU's logs of {node}"):
            ends = (await self._record.site.ask(node, guest_ends.ASK)).stdout
            self._add(f"{node}/{contents.GUEST_ENDS}", mask(ends.decode(errors="replace")).encode())

    def _tar(self, now: float, suffix: str) -> bytes:
        packed = io.BytesIO()
        mode = _MODES.get(suffix, "w:gz")
        with tarfile.open(fileobj=packed, mode=mode, format=tarfile.PAX_FORMAT) as archive:
            # The inputs come last and the newest first, in case the archive is cut off.
            for name, (data, at) in reversed(self._files.items()):
                member = tarfile.TarInfo(f"vmferry-report/{name}")
                member.size, member.mtime, member.mode = len(data), at or now, 0o600
                archive.addfile(member, io.BytesIO(data))
        return packed.getvalue()


def _mask_line(line: str, mask: Callable[[str], str]) -> str:
    """A line of the journal is JSON, in which a password may be escaped or be a list of bytes."""
    start = _JOURNAL.match(line)
    if start is None:
        return mask(drop_update(line))
    with suppress(ValueError, TypeError):
        entry = json.loads(line[start.end() :])
        message = entry.get("MESSAGE") or ""
        text = message if isinstance(message, str) else bytes(message).decode(errors="replace")
        return start[0] + json.dumps(entry | {"MESSAGE": mask(drop_update(text))})
    return ""
