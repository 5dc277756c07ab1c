"""All tests below this folder run on a virtual clock, and draw only what they look at."""

from support.headless import headless
from support.virtual_clock import pytest_asyncio_loop_factories, virtual_clock

__all__ = ["headless", "pytest_asyncio_loop_factories", "virtual_clock"]
