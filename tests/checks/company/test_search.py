"""The search finds markers however they are stored."""

import base64

import pytest

from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from tests.checks.company.search import search_bytes, search_files

MARKER = "MARK_7_42_"


@pytest.mark.parametrize("codec", Codec)
def test_search_finds_a_marker_in_a_batch_anywhere_in_a_file(codec, tmp_path):
    builder = BatchBuilder(codec=codec)
    builder.append(key=None, value=b"MARK_7_x4" * 50 + MARKER.encode(), timestamp_ms=0)
    (tmp_path / "journal").write_bytes(b"\x02" * 33 + bytes(builder.build()) + bytes(1000))

    assert [found for _, found in search_files(tmp_path)] == [{MARKER}]


@pytest.mark.parametrize("before", [b"", b"a", b"ab", b"abc"])
def test_search_finds_a_marker_in_base64(before):
    assert search_bytes(before + base64.b64encode(f'["{MARKER}"]'.encode())) == {MARKER}
