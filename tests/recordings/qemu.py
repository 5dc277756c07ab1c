"""A QEMU without a guest, whose memory is written from outside and migrated to nowhere."""

import json
import socket
import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, TextIO

PAGE_BYTES = 4096
HALT = b"\xf4"
PATIENCE_S = 60
WRITES_AT_ONCE = 200
"""So few that the answers fit into the socket's buffer while the recorder still writes."""


class Qemu:
    def __init__(self, monitor: TextIO, qtest: TextIO, sink: Path) -> None:
        self._monitor, self._qtest = monitor, qtest
        self.sink_uri = f"unix:{sink}"
        greeting = json.loads(monitor.readline())
        self.version = "{major}.{minor}".format(**greeting["QMP"]["version"]["qemu"])
        self.ask("qmp_capabilities")

    def ask(self, command: str, arguments: dict[str, Any] | None = None) -> Any:
        """Run a QMP command, and return its result."""
        request = {"execute": command, "arguments": arguments or {}}
        print(json.dumps(request), file=self._monitor, flush=True)
        while "return" not in (answer := json.loads(self._monitor.readline())):
            if "error" in answer:
                raise RuntimeError(f"QEMU refused {command}: {answer['error']['desc']}")
        return answer["return"]

    def dirty(self, pages: Sequence[int]) -> None:
        """Write one byte to each of these pages."""
        for start in range(0, len(pages), WRITES_AT_ONCE):
            some = pages[start : start + WRITES_AT_ONCE]
            self._qtest.write("".join(f"writeb {page * PAGE_BYTES} 1\n" for page in some))
            self._qtest.flush()
            if not all(self._qtest.readline().startswith("OK") for _ in some):
                raise RuntimeError("QEMU refused a write to its memory")


@contextmanager
def start_qemu(command: Sequence[str], memory: Path) -> Iterator[Qemu]:
    """Start a QEMU whose memory is a private copy of that file. Its sockets lie next to that."""
    folder = memory.parent
    (folder / "bios").write_bytes(HALT * (1 << 16))
    # Without `prealloc`, the first write to each page would copy it, and the writer would lag.
    backend = f"memory-backend-file,id=ram,size={memory.stat().st_size},mem-path={memory}"
    backend += ",share=off,prealloc=on"
    with ExitStack() as stack:
        monitor, qtest, sink = (
            stack.enter_context(_listen(folder / name)) for name in ("qmp", "qtest", "sink")
        )
        process = stack.enter_context(
            subprocess.Popen(
                [
                    *command,
                    *("-nodefaults", "-display", "none", "-bios", f"{folder}/bios"),
                    *("-machine", "microvm,memory-backend=ram,x-option-roms=off"),
                    *("-object", backend, "-qmp", f"unix:{folder}/qmp"),
                    *("-qtest", f"unix:{folder}/qtest", "-qtest-log", "none"),
                ]
            )
        )
        stack.callback(process.kill)
        threading.Thread(target=_discard_streams, args=(sink,), daemon=True).start()
        yield Qemu(_accept(monitor, stack), _accept(qtest, stack), folder / "sink")


def _listen(path: Path) -> socket.socket:
    listener = socket.socket(socket.AF_UNIX)
    listener.settimeout(PATIENCE_S)
    listener.bind(str(path))
    listener.listen()
    return listener


def _accept(listener: socket.socket, stack: ExitStack) -> TextIO:
    connection = stack.enter_context(listener.accept()[0])
    connection.settimeout(PATIENCE_S)
    return stack.enter_context(connection.makefile("rw"))


def _discard_streams(sink: socket.socket) -> None:
    with suppress(OSError):
        while True:
            threading.Thread(target=_discard, args=(sink.accept()[0],), daemon=True).start()


def _discard(stream: socket.socket) -> None:
    with stream, suppress(OSError):
        while stream.recv(1 << 20):
            pass
