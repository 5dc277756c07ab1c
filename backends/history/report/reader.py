"""Find the CIB, the scheduler's inputs and the logs in a report.

crm_report, pcs and crmsh have a folder for each node. sos has one such folder below
`sos_commands/`, and that node's own logs below `var/log/`. supportconfig has the CIB and
Pacemaker's log as sections of `ha.txt`.
"""

from __future__ import annotations

import bz2
import re
from collections.abc import Collection, Mapping
from contextlib import suppress
from functools import cache
from itertools import groupby
from operator import attrgetter
from pathlib import Path

import msgspec

from backends.history.inputs.pe_files import PeFile, by_date, expand
from backends.history.inputs.transition import NEAR_S
from backends.history.report import cibs, contents
from backends.history.report.contents import Manifest, ReportContents
from backends.history.report.files import SAVE_CIB, File, Files, label
from backends.history.report.log_files import MOST_LOG_BYTES, LogFiles, find_log
from backends.history.report.origins import check_one_cluster
from backends.model.errors import BadAnswer, BadConfiguration
from backends.model.replace import replace
from backends.model.text import bytes_text
from backends.pacemaker.xml import LIMIT_BYTES, parse

MOST_KEPT_BYTES = 1 << 30
_MOST_DAMAGE = 20
_MOST_SECTIONS = 2000
_MOST_WITHOUT_CIB = 32
_CHECKED = 100
"""So many inputs of each node are opened to see whether their files have kept their dates."""

_INPUT = re.compile(r"(?:/(\w[\w.-]*))?/pengine/(pe-(?:input|warn|error)-\d{1,10}\.bz2)\Z")
_OF_NODE = re.compile(r"/(\w[\w.-]*)/(?:cib\.xml(?:\.live)?|vmferry-[\w-]+\.txt)\Z")
_CIB = ("/cib.xml", "/cib.xml.live")
_OWN = (f"/{contents.MANIFEST}", f"/{contents.FENCING_HISTORY}")
_HA = "/ha.txt"
_HOST_OF_HA = re.compile(r"_([^\W_][^_/]*)_\d{6}_\d{4}[^/]*/ha\.txt\Z")
_SECTION = re.compile(
    rb"^#==\[ [\w ]+ \]=+#\r?\n# (.{0,200}?)(?: - Last \d+ Lines)?\r?$", re.MULTILINE
)
_HOW_TO_COLLECT = (
    f"on a node, save the state with {SAVE_CIB}, or the history too with "
    "`crm_report --from 'YYYY-MM-DD HH:MM:SS' report`, and open that file"
)


def read_report(path: Path) -> ReportContents:
    """Read an archive, a folder, a CIB or one input. Blocks. Raises `BadConfiguration`."""
    try:
        return _Reader(path).read()
    except OSError as error:
        raise BadConfiguration(f"{path} cannot be read: {error.strerror}") from error


class _Reader:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.files = Files(path, self._wanted)
        self.damage = self.files.damage
        self.inputs: dict[PeFile, bytes] = {}
        self.logs = LogFiles(self.files)
        self.cibs: list[File] = []
        self.own: dict[str, bytes] = {}
        self.node_folders: dict[str, str] = {}
        self.last_inputs: dict[str, File] = {}
        """By the folders of the nodes."""
        self.supportconfigs: list[str] = []
        self.log_ends: list[File] = []

    def _wanted(self, name: str) -> int:
        if find_log(name):
            return MOST_LOG_BYTES
        is_wanted = name.endswith((*_CIB, *_OWN, _HA)) or _INPUT.search(name)
        return LIMIT_BYTES if is_wanted else 0

    def read(self) -> ReportContents:
        kept_bytes = 0
        for file in self.files:
            kept_bytes += 0 if find_log(file.name) else len(file.data)
            if kept_bytes > MOST_KEPT_BYTES:
                raise self.files.refuse(f"its records exceed {bytes_text(MOST_KEPT_BYTES)}")
            self._take(file)
        manifest = self._manifest()
        self._check_one_cluster()
        inputs = _date_inputs(self.inputs, self.damage)
        cib, ended_at = self._find_end(inputs)
        nodes = parse(cib, "the report").iterfind("configuration/nodes/node")
        members = {each.get("uname", "") for each in nodes}
        named = {key: _name_node(host, members) for key, host in self.node_folders.items()}
        if named != self.node_folders:
            own = {replace(f, node=_name_node(f.node, members)): d for f, d in self.inputs.items()}
            inputs = _date_inputs(own, [])
        if inputs:
            # A supportconfig has them from an earlier report. Its own logs would hide the gap.
            named = {key: node for key, node in named.items() if key not in self.supportconfigs}
        else:
            for file in self.log_ends:
                self.logs.add(file, is_rotated=False)
        tops = {key.partition("/sos_commands/")[0]: node for key, node in named.items()}
        logs = self.logs.by_node(tops | named)
        damage = [*manifest.missing, *dict.fromkeys(self.damage)]
        if len(damage) > _MOST_DAMAGE:
            damage[_MOST_DAMAGE:] = [f"{len(damage) - _MOST_DAMAGE} more items cannot be read"]
        return ReportContents(
            name=self.path.resolve().name,
            ended_at=manifest.ended_at or ended_at,
            cib=cib,
            inputs=inputs,
            logs=logs,
            fencing_history=self.own.get(contents.FENCING_HISTORY),
            damage=tuple(damage),
            domains=manifest.domains,
        )

    def _take(self, file: File) -> None:
        folder, _, name = file.name.rpartition("/")
        if found := _OF_NODE.search(file.name):
            self.node_folders[folder] = found[1]
        if found := _INPUT.search(file.name):
            node, folder = found[1] or "unknown", folder.removesuffix("/pengine")
            self.node_folders[folder] = node
            if file.at >= self.last_inputs.get(folder, file).at:
                self.last_inputs[folder] = file
            self.inputs[PeFile(node, found[2], file.at, len(file.data))] = file.data
        elif file.name.endswith(_OWN):
            self.own[name] = file.data
        elif found := find_log(file.name):
            self.logs.add(file, is_rotated=bool(found[2]))
        elif file.name.endswith(_HA) or (not file.name and _SECTION.search(file.data)):
            self._take_sections(file)
        elif not file.name or file.name.endswith(_CIB):
            self._take_cib(file)

    def _take_cib(self, file: File) -> None:
        try:
            self.cibs.append(replace(file, data=cibs.clean(file)))
        except BadAnswer as error:
            self.damage.append(f"{label(file.name)} {error.what}")

    def _take_sections(self, file: File) -> None:
        """Of the CIBs in `ha.txt`, the live one and `cib.xml` are read, but not the backups."""
        folder = file.name.removesuffix(_HA)
        if host := _HOST_OF_HA.search(file.name):
            self.node_folders[folder] = host[1]
            self.supportconfigs.append(folder)
        if not file.is_whole:
            self.damage.append(f"{label(file.name)} is too long, so parts of it were skipped")
        _, *parts = _SECTION.split(file.data, _MOST_SECTIONS)
        for title, text in dict(zip(parts[::2], parts[1::2], strict=True)).items():
            name = title.decode(errors="replace")
            if name.endswith(("cibadmin -Q", "/cib.xml")) and b"<cib " in text:
                self._take_cib(File(file.name, file.at, text))
            elif name.startswith("/var/log/") and file.name and find_log(name):
                self.log_ends.append(File(folder + name, file.at, text))

    def _check_one_cluster(self) -> None:
        """A folder that has no CIB is judged by its last input."""
        found, folders = [*self.cibs], {cib.name.rpartition("/")[0] for cib in self.cibs}
        for folder in sorted(self.last_inputs.keys() - folders)[:_MOST_WITHOUT_CIB]:
            with suppress(BadAnswer):
                file = File(f"{folder}/", 0, expand(self.last_inputs[folder].data, ""))
                found.append(replace(file, data=cibs.clean(file)))
        self.damage += check_one_cluster(found, str(self.path))

    def _manifest(self) -> Manifest:
        if contents.MANIFEST not in self.own:
            return Manifest(contents.FORMAT)
        with suppress(msgspec.DecodeError, RecursionError):
            manifest = msgspec.json.decode(self.own[contents.MANIFEST], type=Manifest)
            if manifest.format > contents.FORMAT:
                what = f"{self.path} was written by a newer release of vmferry"
                raise BadConfiguration(what, fix="upgrade vmferry to open it")
            return manifest
        return Manifest(contents.FORMAT, missing=(f"{contents.MANIFEST} is damaged",))

    def _find_end(self, inputs: Mapping[PeFile, bytes]) -> tuple[bytes, float]:
        """Return the last known CIB, and the time up to which it is known to be true."""
        best = max(self.cibs, key=cibs.rank, default=None)
        if best is None or not cibs.has_status(best.data):
            for file in reversed(by_date(inputs)[-_CHECKED:]):
                with suppress(BadAnswer):
                    cib = cibs.clean(File("", file.at, expand(inputs[file], file.name)))
                    what = "the report has no CIB with a status, so it ends with the last input"
                    self.damage.append(f"{what}, {file.name} of {file.node}")
                    return cib, file.at
        if best is None:
            why = f": {self.damage[0]}" if self.damage else ""
            raise BadConfiguration(f"no CIB was found in {self.path}{why}", fix=_HOW_TO_COLLECT)
        return best.data, self._date_end(best, inputs)

    def _date_end(self, cib: File, inputs: Mapping[PeFile, bytes]) -> float:
        """The date of the CIB's file says when it was collected, unless the file was copied."""
        last = max([cibs.last_time(cib.data), *(file.at for file in inputs)])
        if not cib.name and not last:
            self.damage.append("the CIB contains no date, so the date of its file is used")
        if not cib.name or not last:
            return last or cib.at
        dates = [file.at for file in (*self.logs.files, *self.cibs)] + [f.at for f in self.inputs]
        # In a folder that was copied without its dates, no file is as old as the last event.
        if self.path.is_dir() and not min(dates) - NEAR_S < last <= cib.at:
            return last + 1
        return max([_true_date(cib.at, cibs.numbers(cib.data)), *(file.at for file in inputs)])


def _name_node(host: str, members: Collection[str]) -> str:
    """Return Pacemaker's name for a host. Either name may lack the domain."""
    short = host.partition(".")[0].casefold()
    alike = [name for name in members if name.partition(".")[0].casefold() == short]
    return alike[0] if len(alike) == 1 else host


def _peek(compressed: bytes) -> dict[bytes, int]:
    """Return the numbers at the start of an input; none if it is damaged."""
    try:
        return cibs.numbers(bz2.BZ2Decompressor().decompress(compressed, 1024))
    except OSError:
        return {}


def _true_date(at: float, numbers: Mapping[bytes, int]) -> float:
    own = numbers.get(b"execution-date")
    return at if own is None or own <= at < own + NEAR_S else float(own)


def _date_inputs(inputs: Mapping[PeFile, bytes], damage: list[str]) -> dict[PeFile, bytes]:
    """Return the inputs with their true dates. Those of one second are set a millisecond apart."""
    peek = cache(lambda file: _peek(inputs[file]))
    together: dict[float, list[PeFile]] = {}
    for node, own in groupby(sorted(inputs, key=attrgetter("node")), attrgetter("node")):
        files = by_date(own)
        sample = {*files[:: len(files) // _CHECKED + 1], files[-1]}
        has_dates = all(_true_date(file.at, peek(file)) == file.at for file in sample)
        for file in files:
            if has_dates and file not in sample:
                together.setdefault(file.at, []).append(file)
            elif peek(file):
                together.setdefault(_true_date(file.at, peek(file)), []).append(file)
            else:
                damage.append(f"{file.name} of {node} is damaged")
    dated: dict[PeFile, bytes] = {}
    taken: set[tuple[str, str, bytes]] = set()
    for at, tied in sorted(together.items()):
        tied.sort(key=lambda file: (len(file.name), file.name))
        if len({(file.node, file.name[:4]) for file in tied}) > 1:  # Each series has its numbers.
            tied.sort(key=lambda file: cibs.version(peek(file)))
        for place, file in enumerate(tied):
            if (key := (file.node, file.name, inputs[file])) not in taken:  # Reports may overlap.
                taken.add(key)
                dated[replace(file, at=at + place / 1000)] = inputs[file]
    return dated
