"""Stores the option metadata of the releases: `python -m options`, as root, with `tests` on the
path."""

from __future__ import annotations

import sys

from lab import releases
from support.options.known_options import metadata
from system.options.test_table import SAMPLES

for release in sys.argv[1:] or releases.RELEASES:
    directory = SAMPLES / release
    directory.mkdir(parents=True, exist_ok=True)
    for name, data in metadata(releases.prepare((release,))[release].directory).items():
        (directory / f"{name}.xml").write_bytes(data)
