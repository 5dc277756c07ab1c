"""The fixtures of this folder. Its tests run on a virtual clock."""

from support.operations.fixtures import backend, journal
from support.virtual_clock import VirtualLoop

__all__ = ["backend", "journal"]


def pytest_asyncio_loop_factories():
    return {"virtual": VirtualLoop}
