"""An event finds its row, whatever the form of the key."""

import pytest

pytestmark = pytest.mark.streams
pytest.importorskip("quixstreams")

from ottla.streams.join_keys import join_key, key_of_event  # noqa: E402

EVENT = {"customer": 7, "shop": 1, "id": 2, "a": 1, "b": 2, "nothing": None}


def meets(row_key, key=None, on=None):
    row, event = join_key(row_key), key_of_event(EVENT, key, on)
    return (row.for_partitioning(), row.in_order_of(row.names)) == (
        event.for_partitioning(),
        event.in_order_of(row.names),
    )


@pytest.mark.parametrize("row_key", [b'{"id":7}', b"7", b'{"schema":{},"payload":{"id":7}}'])
@pytest.mark.parametrize("key", [b"7", b'"7"', "7", 7, 7.0, b'{"customer": 7}', {"id": "7"}])
def test_forms_of_a_number_are_one_key(row_key, key):
    assert meets(row_key, key)


@pytest.mark.parametrize("key", [b"007", b"7.50", b"null", "é".encode(), b"{"])
def test_a_text_is_compared_as_it_is(key):
    assert meets(b'{"code":"%s"}' % key, key)
    assert not meets(b'{"code":7}', key)


def test_bytes_are_compared_as_they_are_captured():
    assert meets(b'{"hash":"/wA="}', b"\xff\x00")


@pytest.mark.parametrize("on", ["customer", ["customer"], lambda event: event["customer"]])
def test_a_field_of_the_event_can_be_the_key(on):
    assert meets(b'{"id":7}', b"other", on)


def test_parts_are_matched_by_name_if_they_have_the_names_of_the_columns():
    assert meets(b'{"shop":1,"id":2}', on=["id", "shop"])
    assert meets(b'{"shop":1,"id":2}', b'{"id": 2, "shop": 1}')
    assert not meets(b'{"shop":2,"id":1}', on=["id", "shop"])


def test_other_parts_are_matched_by_position():
    assert meets(b'{"shop":1,"id":2}', on=["a", "b"])
    assert meets(b'{"shop":1,"id":2}', b"[1, 2]")
    assert not meets(b'{"shop":1,"id":2}', on=["b", "a"])


@pytest.mark.parametrize("on", [None, "nothing", "missing", ["shop", "nothing"]])
def test_a_null_is_no_key(on):
    assert key_of_event(EVENT, None, on) is None
