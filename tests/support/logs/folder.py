"""A simulated cluster whose logs are real files in a folder, read by the real script."""

import json
import os
import re
import shutil
import sys
from datetime import UTC, datetime
from pathlib import Path

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.ssh.local import LocalHost
from backends.logs import script
from backends.logs.merge import LogFilter
from backends.logs.reader import read_logs
from backends.model.logs import LogRequest
from backends.model.replace import replace


def at(text):
    return datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp()


class LogFolder(SimulatedBackend):
    def __init__(self, root, awk="awk"):
        super().__init__(3, 12, 1, 0, "calm")
        self.root, self.zone = root, "UTC"
        self._host = LocalHost("alpha", self.commands)
        self.write("journal", "")
        stand_in = Path(__file__).with_name("journalctl.py")
        program = f'#!/bin/sh\nexec {sys.executable} -IS {stand_in} {root}/journal "$@"\n'
        self.write("bin/journalctl", program).chmod(0o755)
        (root / "bin/awk").symlink_to(shutil.which(awk))

    async def close(self):
        await self._host.close()
        await super().close()

    def write(self, name, content, changed="2021-06-30 12:00"):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else content.encode())
        os.utime(path, (at(changed),) * 2)
        return path

    def journal(self, time, program, priority, text, **fields):
        entry = {
            "__REALTIME_TIMESTAMP": str(int(at(time) * 1e6)),
            "_BOOT_ID": "first",
            "_TRANSPORT": "kernel" if program == "kernel" else "syslog",
            "SYSLOG_IDENTIFIER": program,
            "PRIORITY": str(priority),
            "MESSAGE": text,
        }
        with (self.root / "journal").open("a") as file:
            print(json.dumps(entry | fields), file=file)

    async def collect(self, node, probes):
        """The clock is not known, so that times stay as they are written."""
        return replace(await super().collect(node, probes), outputs={})

    def read_log(self, node, request):
        words = script.command(request)
        moved = [re.sub("/(var/log|etc|run)/", rf"{self.root}/\1/", word) for word in words]
        environment = f"TZ={self.zone}", f"PATH={self.root}/bin:{os.environ['PATH']}"
        return self._host.stream(("env", *environment, *moved))

    async def read(self, since, until=None, only=None, **options):
        """The lines, and the gaps as one text."""
        only, portions = only or LogFilter(), []
        request = LogRequest(at(since), until and at(until), **options)
        await read_logs(self, ["alpha"], only.narrow(request, self.cluster), portions.append)
        lines = [line for portion in portions for line in portion.lines if only.passes(line)]
        return sorted(lines, key=lambda line: line.at), "\n".join(map(str, portions[-1].gaps))
