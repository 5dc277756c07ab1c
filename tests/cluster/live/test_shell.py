"""A shell on a node, over the connection that the backend has."""

import asyncio

import pytest

from backends.model.errors import Refused
from support.waiting import PATIENCE_S


async def test_the_shell_runs_on_that_node_in_a_terminal_of_that_size(connect):
    async with asyncio.timeout(PATIENCE_S), connect() as backend:
        async with backend.shell("bravo", (101, 31)) as shell:
            await shell.write(b"echo $(hostname) $(stty size); exit\r")
            output = b""
            while data := await shell.read():
                output += data
        assert b"bravo 31 101" in output
    with pytest.raises(Refused):
        connect(read_only=True).shell("bravo", (80, 24))
