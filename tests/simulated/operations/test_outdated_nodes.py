"""Which nodes need a reboot, from what they have installed."""

from __future__ import annotations

import pytest

from backends.model.errors import Refused, Unknown
from backends.operations.workflows.reboot.outdated import find_outdated_nodes
from support.operations.scene import calm

BOOTED = "1700000000"
OLD, NEW = "1690000000", "1710000000"


@pytest.mark.parametrize(
    ("said", "why"),
    [
        (["6.1.0-9-amd64", BOOTED, f"{OLD} /boot/vmlinuz-6.1.0-9-amd64"], None),
        (
            [
                *("6.1.0-9-amd64", BOOTED, f"{OLD} /boot/vmlinuz-6.1.0-9-amd64"),
                f"{NEW} /boot/vmlinuz-6.1.0-18-amd64",
            ],
            "kernel 6.1.0-18-amd64 is installed, but 6.1.0-9-amd64 is running",
        ),
        (
            ["6.1.0-9-amd64", BOOTED, f"{NEW} /boot/vmlinuz-6.1.0-9-amd64"],
            "kernel 6.1.0-9-amd64 was reinstalled since the last boot",
        ),
        (
            [
                *("5.14.0-427.el9.x86_64", BOOTED),
                f"{OLD} /boot/vmlinuz-0-rescue-5f1c4b1c0c3b4d0e9b1f",
                f"{OLD} /usr/lib/modules/5.14.0-427.el9.x86_64/vmlinuz",
                "/usr/libexec/qemu-kvm (deleted)",
            ],
            "guests are running an older QEMU than the installed one",
        ),
        (["6.6.63-container", BOOTED], None),
    ],
)
async def test_a_node_needs_a_reboot_if_something_newer_is_installed(
    said: list[str], why: str | None
) -> None:
    async with calm() as backend:
        backend.world.state.hosts["bravo"].tells["installed and running"] = "\n".join(said)
        assert await find_outdated_nodes(backend, []) == ({"bravo": why} if why else {})
        assert await find_outdated_nodes(backend, ["alpha"]) == {}


async def test_node_without_an_answer_is_reported() -> None:
    async with calm() as backend:
        backend.world.state.hosts["bravo"].tells["installed and running"] = "6.1.0\n"
        with pytest.raises(Refused, match="cannot tell whether it needs a reboot"):
            await find_outdated_nodes(backend, [])
        with pytest.raises(Unknown):
            await find_outdated_nodes(backend, ["nosuch"])


@pytest.mark.parametrize(
    ("running", "installed", "is_newer"),
    [
        ("4.18.0-553.el8_10.x86_64", "4.18.0-553.16.1.el8_10.x86_64", True),
        ("4.18.0-553.16.1.el8_10.x86_64", "4.18.0-553.el8_10.x86_64", False),
        ("5.14.0-427.el9.x86_64", "5.14.0-427.el9.x86_64+debug", False),
        ("6.1.0-28-amd64", "6.1.0-28-rt-amd64", False),
        ("6.1.0-28-amd64", "6.12.48+deb13-amd64", True),
    ],
)
async def test_kernels_are_compared_as_packages_and_within_their_flavour(
    running: str, installed: str, is_newer: bool
) -> None:
    async with calm() as backend:
        answer = f"{running}\n{BOOTED}\n{OLD} /boot/vmlinuz-{installed}\n"
        backend.world.state.hosts["bravo"].tells["installed and running"] = answer
        assert bool(await find_outdated_nodes(backend, ["bravo"])) is is_newer
