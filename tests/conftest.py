"""Fixtures that all tests share."""

import gc
import signal

from hypothesis import HealthCheck, settings

from tui.cli.startup import THRESHOLD

# Properties are never judged by the clock: this machine may be busy. They are seeded.
settings.register_profile(
    "unhurried", deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("unhurried")

# With Python's default the garbage collector takes a fifth of the CPU time of the tests.
gc.set_threshold(THRESHOLD)

pytest_plugins = ["lab.fixture", "support.engine.tally"]


def pytest_configure() -> None:
    """What is begun in the background of a script ignores SIGINT, and so would all it begins; what
    `nohup` begins ignores SIGHUP."""
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        signal.signal(signal.SIGHUP, lambda *_: None)  # ignored here, and as usual in all it begins
