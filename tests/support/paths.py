"""Where the checkout and its tests are."""

import os
import sys
from pathlib import Path

TESTS = Path(__file__).parents[1]
ROOT = TESTS.parent
PROGRAM = Path(os.environ.get("VMFERRY_TEST_PROGRAM") or Path(sys.executable).with_name("vmferry"))
"""The installed `vmferry`. That of an older release shows whether a test can fail."""
