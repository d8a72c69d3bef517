"""The header with a record's types is compact, and no content of it fails a reader."""

import pytest

from ottla.common.record.declared_types import declared_types, types_header


def test_header_is_json_without_spaces():
    assert types_header({"day": "date"}) == ("ottla.types", b'{"day":"date"}')


@pytest.mark.parametrize("fields", [{}, {"a.b": "decimal(12,2)", "ä": [{"at": "timestamptz_ns"}]}])
def test_types_are_read_as_they_were_written(fields):
    assert declared_types(types_header(fields)[1]) == (fields, False)
    assert declared_types(types_header(fields, is_partial=True)[1]) == (fields, True)


def test_unknown_types_are_omitted():
    assert declared_types(b'{"a":"date); --","b":[],"c":7,"d":"date"}').fields == {"d": "date"}


@pytest.mark.parametrize("content", [None, b"", b'"date"', b'{"\xff":1}', b"[" * 2_000])
def test_malformed_header_declares_nothing(content):
    assert declared_types(content) is None
