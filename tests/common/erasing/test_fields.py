"""An erasure by a field selects the records that have its value, in every format, and no others."""

import json
import zlib
from random import Random
from uuid import UUID

import pytest

from ottla.common.erasing.decoding import ContentDecoder, StoredSchemas
from ottla.common.erasing.digests import digests_of
from ottla.common.erasing.fields import fingerprint, identity_of
from ottla.common.erasing.filter import Eraser
from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.model.erasures import Erasure, PartitionReach, Selection, TopicReach
from ottla.model.registry import SchemaContent
from tests.support.erasure_values import keyed

TOPIC_ID, SALT = UUID(int=1), bytes(16)
AVRO = {
    "type": "record",
    "name": "Order",
    "fields": [{"name": "customer_id", "type": ["null", "long"]}],
}
SCHEMAS = StoredSchemas(
    by_id={1: SchemaContent("AVRO", zlib.compress(json.dumps(AVRO).encode()), 0, b"")}
)


def kept(records, path="customer_id", text="777", *, is_compacted=False):
    """Return the keys and values that stay."""
    topic = TopicReach(
        topic_id=TOPIC_ID,
        name="orders",
        partitions=(PartitionReach(partition=0, leader_epoch=0, end_offset=100),),
        is_compacted=is_compacted,
        selection=Selection(field=path, digests=digests_of([fingerprint(path, text)], SALT)),
    )
    erasure = Erasure(erasure_id="e", topics=(topic,), salt=SALT)
    eraser = Eraser([erasure], TOPIC_ID, 0, ContentDecoder(SCHEMAS))
    batch = eraser.apply(RecordBatch.at(keyed(*records)))
    return [(each.key, each.value) for each in iterate_records(batch)]


@pytest.mark.parametrize(
    "value",
    [
        b'{"customer_id":777}',
        b' {"customer_id": "777", "total": NaN}',
        b'{"customer_id":777.0}',
        b'\xef\xbb\xbf{"customer\\u005fid":777}',
        b'{"customer_id":[1,777]}',
        b'[[], {"customer_id":777}, {}]',
        b'{"schema":{},"payload":{"customer_id":777}}',
        b"\0\0\0\0\1\x02\x92\x0c",
    ],
)
def test_record_with_the_value_is_erased(value):
    assert kept([(b"k", value)]) == []


@pytest.mark.parametrize(
    "value",
    [
        b'{"customer_id":7777}',
        b'{"id":777}',
        b'{"referrer":{"customer_id":777}}',
        b'{"customer_id":null}',
        b"customer_id=777",
        b"[" * 100_000,
        b"\0\0\0\0\1\x02\x94\x0c",
        None,
    ],
    ids=lambda value: repr(value)[:40],
)
def test_other_record_stays(value):
    assert kept([(b"777", value)]) == [(b"777", value)]


def test_erased_value_of_a_compacted_topic_does_not_expose_an_older_one():
    records = [(b"1", b'{"customer_id":8}'), (b"1", b'{"customer_id":777}')]

    assert kept(records, is_compacted=True) == [records[0], (b"1", None)]


def test_key_with_the_field_leaves_no_tombstone_that_would_name_the_person():
    records = [(b'{"customer_id":777}', b"{}"), (b'{"customer_id":777}', None)]

    assert kept(records, is_compacted=True) == []


def any_value(random, depth):
    kind = random.randrange(4) if depth else 0
    if kind == 1:
        return [any_value(random, depth - 1) for _ in range(random.randrange(3))]
    if kind > 1:
        return {random.choice("ab"): any_value(random, depth - 1) for _ in range(2)}
    return random.choice([7, "7", 7.0, 7.5, 8, "x", True, None])


def has_seven(value, names):
    if isinstance(value, list):
        return any(has_seven(each, names) for each in value)
    if names:
        return isinstance(value, dict) and has_seven(value.get(names[0]), names[1:])
    return value in (7, "7")


@pytest.mark.parametrize("path", ["a", "a.b", "b.a.a"])
def test_paths_agree_with_a_plain_implementation(path):
    random = Random(path)
    values = [any_value(random, 4) for _ in range(100)]
    records = [(None, json.dumps(each).encode()) for each in values]
    has = [has_seven(each, path.split(".")) for each in values]

    assert kept(records, path, "7") == [it for it, no in zip(records, has, strict=True) if not no]
    assert any(has)


def test_identity_of_a_key_does_not_depend_on_its_form():
    assert {identity_of(each) for each in (7, "7", {"id": 7})} == {b"7"}
    assert identity_of({"a": 1, "b": 2}) == identity_of({"b": "2", "a": "1"})
    assert identity_of({"a": 1, "b": 2}) != identity_of({"a": 2, "b": 1})
