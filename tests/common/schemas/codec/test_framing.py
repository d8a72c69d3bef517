"""A key or value names its schema in a prefix or a header, and other bytes name none."""

from uuid import UUID

import pytest

from ottla.common.schemas.codec.base import SchemaMismatchError
from ottla.common.schemas.codec.framing import (
    encode_message_path,
    frame_of,
    prefix_of,
    split_message_path,
)

GUID = UUID(int=77)


def test_prefix_is_a_zero_and_the_big_endian_id():
    assert prefix_of(258) == b"\0\0\0\1\2"
    assert frame_of(b"\0\0\0\1\2data") == (258, b"data")


@pytest.mark.parametrize(
    "content", [None, b"", (7).to_bytes(4), (7).to_bytes(8), b"\0\xff\0\0\0x", b'{"a": 1}']
)
def test_other_data_names_no_schema(content):
    assert frame_of(content) is None


def test_header_outranks_the_prefix_and_includes_the_message_path():
    headers = (("__value_schema_id", b"\1" + GUID.bytes + b"\2\2"),)

    assert frame_of(b"\0\0\0\0\1", headers) == (GUID, b"\2\2\0\0\0\0\1")


def test_header_may_have_an_id_and_applies_only_to_its_part():
    headers = (("__key_schema_id", prefix_of(3)),)

    assert frame_of(b"k", headers, "key") == (3, b"k")
    assert frame_of(b"v", headers, "value") is None


@pytest.mark.parametrize("header", [None, b"", b"\1short", b"text"])
def test_malformed_header_is_ignored(header):
    assert frame_of(b"v", (("__value_schema_id", header),)) is None


@pytest.mark.parametrize(
    ("path", "encoded"), [([0], b"\0"), ([1], b"\2\2"), ([0, 64], b"\4\0\x80\1")]
)
def test_message_path_is_zigzag_varints(path, encoded):
    indexes, data = split_message_path(encoded + b"data")

    assert (encode_message_path(path), list(indexes), data) == (encoded, path, b"data")


@pytest.mark.parametrize("body", [b"", b"\1", b"\2", b"\2\1", b"\xfe\xff\xff\x0f", b"\xff" * 9])
def test_invalid_message_path_is_a_mismatch(body):
    with pytest.raises(SchemaMismatchError, match="message path"):
        split_message_path(body)
