"""Traffic is compressed where the server allows it, and encrypted with a fast cipher."""

from __future__ import annotations

from backends.clusters.ssh.remote import SshHost
from support.ssh.fixtures import Connect
from support.ssh.site import Site
from support.ssh.sshd import Server


async def test_connection_is_compressed(alpha: Server, connect: Connect) -> None:
    host = await connect("alpha").first_reachable()
    assert isinstance(host, SshHost)
    said = await host.run(("cat",), stdin=b"<nvpair/>\n" * 100_000)
    assert said.stdout == b"<nvpair/>\n" * 100_000
    connection = await host.connection()
    for way in ("send_compression", "recv_compression"):
        assert connection.get_extra_info(way) == "zlib@openssh.com"


async def test_cheapest_cipher_is_used_unless_another_is_configured(
    alpha: Server, connect: Connect, site: Site
) -> None:
    for wanted, found in ((None, "aes128-gcm@openssh.com"), ("aes256-ctr", "aes256-ctr")):
        if wanted:
            site.say(f"Ciphers {wanted}")
        host = await connect("alpha").first_reachable()
        assert isinstance(host, SshHost)
        connection = await host.connection()
        for way in ("send_cipher", "recv_cipher"):
            assert connection.get_extra_info(way) == found
