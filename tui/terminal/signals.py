"""Gives the terminal back on SIGTSTP, and takes it again on SIGCONT, in the event loop.

Textual's own handlers run in the middle of any code. If that code is writing to the terminal, the
handler waits for its lock for ever. Textual also starts again on a SIGCONT that follows no SIGTSTP,
such as the one that systemd sends after SIGTERM. It then takes the raw mode for the original one,
and leaves the shell without echo.
"""

from __future__ import annotations

import asyncio
import os
import select
import signal
import termios
from contextlib import suppress

from textual.drivers.linux_driver import LinuxDriver
from textual.message import Message

from tui.terminal.input import InputParser

_TICK_S = 0.1
_READ_BYTES = 4096


class InputFailed(Message):
    """The thread that reads the terminal has ended with an error."""

    def __init__(self, error: Exception) -> None:
        super().__init__()
        self.error = error


class JobControlDriver(LinuxDriver):
    """Textual's driver with other handlers for both signals, and another reader."""

    _has_terminal = False
    _expects_sigcont = False

    def start_application_mode(self) -> None:
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGTSTP, self._on_sigtstp)
        loop.add_signal_handler(signal.SIGCONT, self._on_sigcont)
        self._wait_for_foreground()
        super().start_application_mode()  # type: ignore[no-untyped-call]
        self._has_terminal = True

    def run_input_thread(self) -> None:
        """Tell the app about an error. Textual would end it as if the operator had quit."""
        try:
            self._read_input()
        except Exception as error:  # noqa: BLE001  the app gets every error
            self.send_message(InputFailed(error))

    def _read_input(self) -> None:
        parser = InputParser()
        while not self.exit_event.is_set():
            is_readable, _, _ = select.select([self.fileno], [], [], _TICK_S)
            data = os.read(self.fileno, _READ_BYTES) if is_readable else b""
            for message in (*parser.feed(data), *parser.tick()):
                self.process_message(message)

    def disable_input(self) -> None:
        """Textual calls this when it suspends the app, and when it begins to close it."""
        self._has_terminal = False
        super().disable_input()

    def _on_sigtstp(self) -> None:
        """Returns only after `fg`: the loop must not draw while nothing takes its output."""
        if self._has_terminal:
            self.suspend_application_mode()
            self._expects_sigcont = True
            signal.raise_signal(signal.SIGSTOP)
            self._resume()

    def _on_sigcont(self) -> None:
        """After SIGSTOP, which has no handler, the shell has changed the terminal's modes."""
        expected, self._expects_sigcont = self._expects_sigcont, False
        if self._has_terminal and not expected:
            self._wait_for_foreground()
            self.suspend_application_mode()
            self._resume()

    def _resume(self) -> None:
        self.resume_application_mode()
        self.send_message(self.SignalResume())

    def _wait_for_foreground(self) -> None:
        """The kernel stops a background job that makes this call, until `fg`."""
        with suppress(termios.error):  # the terminal is gone, or stdin is none
            termios.tcdrain(self.fileno)
