"""The floor of every command: Python logs in with asyncssh, and runs crm_mon."""

import asyncio
import sys

import asyncssh


async def main(config: str, node: str) -> None:
    async with asyncssh.connect(node, config=[config]) as connection:
        print((await connection.run("crm_mon -1 --output-as=xml", check=True)).stdout)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
