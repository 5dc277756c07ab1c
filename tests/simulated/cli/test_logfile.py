"""The file of `--log`."""

from __future__ import annotations

import logging
from pathlib import Path

from tui.cli.logfile import log_to


def test_it_has_the_commands_that_were_sent_without_their_passwords(home: Path) -> None:
    log_to(home / "log")
    command = "crm_resource --resource f --set-parameter passwd --parameter-value hunter2"
    logging.getLogger("asyncssh").info("[conn=0, chan=1]   Command: %s", command)
    text = (home / "log").read_text()
    assert "--set-parameter passwd" in text and "hunter2" not in text
