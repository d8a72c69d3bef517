"""Records are found by key, text, header and field of a JSON value, whoever encoded them."""

import json

import pytest

from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.filters import RecordFilter
from ottla.common.record.records import Record, record_bytes

ORDER = {
    "customer": {"id": 17, "name": "Größe & Co"},
    "a.b": {"c": True},
    "price": 1.5,
    "none": None,
}
ITEMS = {
    "items": [{"sku": "a-1"}, {"sku": "b/2"}],
    "tags": ["new", "vip", [7]],
    "inner": json.dumps({"name": 'Müller & "Söhne"'}),
}
RECORD = Record(0, 0, b"order-17", json.dumps({**ORDER, **ITEMS}).encode(), (("trace", b"abc"),))
BINARY = Record(1, 0, b"\x00\x07", b"\xff\xfe", (("none", None),))


@pytest.mark.parametrize(
    "wanted",
    [
        RecordFilter(),
        RecordFilter(key="order-17"),
        RecordFilter(text="order-"),
        RecordFilter(text="Größe"),
        RecordFilter(text="abc"),
        RecordFilter(text="trace"),
        RecordFilter(header="trace"),
        RecordFilter(header="trace=abc"),
        RecordFilter(field="customer.id=17"),
        RecordFilter(field="customer.name=Größe & Co"),
        RecordFilter(field="customer"),
        RecordFilter(field="a.b.c=true"),
        RecordFilter(field="price=1.5"),
        RecordFilter(field="none=null"),
        RecordFilter(field="items.sku=b/2"),
        RecordFilter(field="items.1.sku=b/2"),
        RecordFilter(field="tags=vip"),
        RecordFilter(field="tags=7"),
        RecordFilter(field="customer.id = 17"),
        RecordFilter(field='customer.name="Größe & Co"'),
        RecordFilter(header="trace = abc"),
        RecordFilter(text='Müller & "Söhne"'),
        RecordFilter(key="order-17", text="Co", header="trace=abc", field="price"),
    ],
)
def test_record_is_found(wanted: RecordFilter) -> None:
    assert wanted.matches(RECORD)
    assert wanted.may_be_in(payload_of(RECORD))


@pytest.mark.parametrize(
    "wanted",
    [
        RecordFilter(key="order-1"),
        RecordFilter(text="größe"),
        RecordFilter(header="trace=ab"),
        RecordFilter(header="race"),
        RecordFilter(field="customer.id=1"),
        RecordFilter(field="id=17"),
        RecordFilter(field="tags=vi"),
        RecordFilter(field="items.0.sku=b/2"),
        RecordFilter(field="items.9.sku"),
        RecordFilter(key="order-17", text="nothing"),
    ],
)
def test_record_is_another_one(wanted: RecordFilter) -> None:
    assert not wanted.matches(RECORD)


def test_text_is_not_searched_in_declared_types() -> None:
    record = BINARY._replace(headers=(("ottla.types", b'{"at":"time"}'),))

    assert not RecordFilter(text="time").matches(record)


def test_binary_key_is_written_in_hexadecimal() -> None:
    assert RecordFilter(key="0x0007").matches(BINARY)
    assert not RecordFilter(key="0x00").matches(BINARY)


def test_value_that_is_no_json_has_no_fields() -> None:
    assert not RecordFilter(field="a").matches(BINARY)
    assert not RecordFilter(field="a").matches(BINARY._replace(value=None))


def test_batch_is_left_alone_that_cannot_have_the_record() -> None:
    payload = payload_of(RECORD)

    assert not RecordFilter(key="order").may_be_in(payload)
    assert not RecordFilter(field="customer.id=18").may_be_in(payload)


def payload_of(record: Record) -> bytes:
    builder = BatchBuilder()
    builder.append(key=record.key, value=record.value, headers=record.headers, timestamp_ms=0)
    return record_bytes(RecordBatch.at(builder.build()))


@pytest.mark.parametrize("value", ["Ann.GRÖßE", "ann.größe", json.dumps("ANN.GrÖße")])
def test_text_is_found_in_any_letter_case_on_request(value: str) -> None:
    wanted = RecordFilter(text="aNN.Größe", ignore_case=True)

    assert wanted.may_be_in(value.encode())
    assert wanted.matches(BINARY._replace(value=value.encode()))
    assert not wanted.matches(BINARY._replace(value=value.replace(".", "-").encode()))


def test_both_times_are_inclusive() -> None:
    wanted = RecordFilter(since_ms=4, until_ms=5)

    assert [at for at in range(9) if wanted.matches(BINARY._replace(timestamp_ms=at))] == [4, 5]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "latin-1"])
def test_field_is_found_after_a_byte_order_mark_and_in_latin_1(encoding: str) -> None:
    record = BINARY._replace(value='{"name": "Größe"}'.encode(encoding))

    assert RecordFilter(field="name=Größe").matches(record)


@pytest.mark.parametrize(
    ("stored", "typed", "in_plain", "in_decoded"),
    [
        ("1250.0", "1250", True, True),
        ("1250", "1250.00", True, True),
        ("1.25e3", "1250", True, True),
        ("0.00001", "1e-5", True, True),
        ("-0.0", "0", True, True),
        ("12.5", "125", False, False),
        ("-7", "7", False, False),
        ("9007199254740993", "9007199254740992", False, False),
        ('"22.900000000"', "22.90", False, True),
        ('"0E-9"', "0", False, True),
        ('"007"', "7", False, False),
        ('"2026-01-31T12:00:00Z"', "2026-01-31T13:00:00.000+01:00", False, True),
        ('"2026-01-31T12:00:00Z"', "2026-01-31T12:00:01Z", False, False),
    ],
)
def test_field_is_compared_by_value_unless_it_is_text(stored, typed, in_plain, in_decoded):
    wanted, value = RecordFilter(field=f"n={typed}"), b'{"n": %b}' % stored.encode()
    plain = RECORD._replace(value=value)

    assert (wanted.matches(plain) and wanted.may_be_in(payload_of(plain))) == in_plain
    assert wanted.matches(BINARY, value_json=value) == in_decoded


def test_decoded_key_is_compared_by_value():
    assert RecordFilter(key="1250").matches(BINARY, key_json=b"1250.0")


def test_encoded_bytes_of_a_decoded_value_are_not_searched() -> None:
    record = Record(0, 0, None, b"\0\0\0\0\1\x08C-978" + b"x" * 28, ())

    assert not RecordFilter(text="C-978").matches(record, value_json=b'{"customer": "C-97"}')
