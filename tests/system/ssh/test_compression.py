"""Compressed answers are decompressed, and damaged ones refused."""

from __future__ import annotations

import lzma

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.clusters.ssh import LocalHost
from backends.clusters.ssh.decompress import decompress
from backends.command_log import CommandLog
from backends.model.errors import BadAnswer

MOST_BYTES = 1 << 20


@given(st.binary())
def test_decompress_restores_compressed_data(text: bytes) -> None:
    assert decompress(lzma.compress(text), most_bytes=MOST_BYTES) == text


@given(st.binary().filter(lambda text: not text.startswith(b"\xfd7zXZ")))
def test_decompress_passes_plain_data_through(text: bytes) -> None:
    assert decompress(text, most_bytes=MOST_BYTES) == text


@given(st.data())
def test_truncated_compressed_data_is_rejected(data: st.DataObject) -> None:
    packed = lzma.compress(b"<cib/>" * 100)
    end = data.draw(st.integers(6, len(packed) - 1))
    with pytest.raises(BadAnswer, match="is truncated"):
        decompress(packed[:end], most_bytes=MOST_BYTES)


@given(st.data())
def test_damaged_compressed_data_never_gives_wrong_output(data: st.DataObject) -> None:
    text = b"<cib/>" * 100
    packed = bytearray(lzma.compress(text))
    packed[data.draw(st.integers(6, len(packed) - 1))] ^= data.draw(st.integers(1, 255))
    with pytest.raises(BadAnswer, match="compressed answer"):
        decompress(bytes(packed), most_bytes=MOST_BYTES)


def test_a_small_answer_does_not_fill_the_memory() -> None:
    with pytest.raises(BadAnswer, match="of more than 1 MiB"):
        decompress(lzma.compress(bytes(MOST_BYTES + 1)), most_bytes=MOST_BYTES)


async def test_a_command_whose_answer_is_damaged_says_where() -> None:
    host = LocalHost("here", CommandLog())
    with pytest.raises(BadAnswer) as error:
        await host.run(("printf", r"\3757zXZ\0nonsense"), packs=True)
    assert error.value.where == "here"
