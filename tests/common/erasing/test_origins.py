"""A dead letter or a derived record is erased if and only if the record that it came from is."""

from uuid import UUID

import pytest

from ottla.common.erasing.decoding import ContentDecoder, StoredSchemas
from ottla.common.erasing.digests import digests_of
from ottla.common.erasing.fields import fingerprint
from ottla.common.erasing.filter import Eraser
from ottla.common.erasing.origins import HEADER, Origin, fingerprints_of
from ottla.common.erasing.selectors import ErasedOrigins
from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.model import dead_letters
from ottla.model.erasures import Erasure, PartitionReach, ReachKind, Selection, TopicReach
from ottla.model.replacing import replace
from tests.support.batches import batch

TOPIC_ID, DERIVED_ID, EARLIER_ID, SALT = UUID(int=1), UUID(int=2), UUID(int=3), bytes(16)
BY_KEY = Selection(digests=digests_of([b"ann"], SALT))
BY_FIELD = Selection(field="id", digests=digests_of([fingerprint("id", "7")], SALT))
ANN = Origin(
    topic="people",
    topic_id=TOPIC_ID.bytes,
    partition=0,
    offset=5,
    key=b"ann",
    value_fingerprints=fingerprints_of({"id": 7}),
)


def erasure(selection=BY_KEY, kind=ReachKind.DERIVED, name="late__app", **fields):
    offsets = (PartitionReach(partition=0, leader_epoch=0, end_offset=10),)
    named = TopicReach(topic_id=TOPIC_ID, name="people", partitions=offsets, selection=selection)
    derived = TopicReach(
        topic_id=DERIVED_ID, name=name, partitions=offsets, kind=kind, is_compacted=True
    )
    fields = {"covers_namesakes": True} | fields
    return Erasure(erasure_id="e", topics=(named, derived), salt=SALT, **fields)


def values_after(erasure, headers, key=b"internal"):
    eraser = Eraser([erasure], DERIVED_ID, 0, ContentDecoder(StoredSchemas()))
    kept = eraser.apply(RecordBatch.at(batch(b"v", key=key, headers=headers)))
    return [each.value for each in iterate_records(kept)]


@pytest.mark.parametrize("selection", [BY_KEY, BY_FIELD, None])
def test_derived_record_is_erased_with_any_of_its_origins(selection):
    other = Origin(topic="clicks", key=b"bob")

    assert values_after(erasure(selection), [other.header(), ANN.header()]) == [None]


@pytest.mark.parametrize("selection", [BY_KEY, BY_FIELD])
@pytest.mark.parametrize(
    "change",
    [{"topic": "people2"}, {"offset": 10}, {"key": b"bob", "value_fingerprints": b""}],
    ids=["topic", "later", "person"],
)
def test_derived_record_of_another_origin_stays_whatever_its_own_key(selection, change):
    assert values_after(erasure(selection), [replace(ANN, **change).header()], b"ann") == [b"v"]


def test_malformed_origin_selects_nothing():
    assert values_after(erasure(), [(HEADER, b"people\xff")]) == [b"v"]


def test_changelog_keeps_no_tombstone_with_its_key():
    assert values_after(erasure(name="changelog__app"), [ANN.header()]) == []


def test_repeat_spares_what_came_from_later_records_of_the_key():
    repeat = erasure(parent_id="first")
    unidentified = replace(ANN, topic_id=None)

    assert values_after(repeat, [unidentified.header()]) == [None]
    assert values_after(repeat, [replace(unidentified, offset=10).header()]) == [b"v"]


def letter(topic_id, offset):
    return [
        (dead_letters.TOPIC, b"people"),
        (dead_letters.PARTITION, b"3"),
        (dead_letters.OFFSET, b"%d" % offset),
        *([(dead_letters.TOPIC_ID, topic_id.hex.encode())] if topic_id else []),
    ]


@pytest.mark.parametrize("topic_id", [EARLIER_ID, None])
def test_key_is_erased_from_the_dead_letters_of_an_earlier_topic(topic_id):
    letters = erasure(kind=ReachKind.DEAD_LETTERS)

    assert values_after(letters, letter(topic_id, 500), b"ann") == []
    assert values_after(letters, letter(topic_id, 500), b"bob") == [b"v"]


def test_offsets_select_nothing_that_came_from_an_earlier_topic():
    offsets = erasure(None, covers_namesakes=False)

    assert values_after(offsets, [replace(ANN, topic_id=EARLIER_ID.bytes).header()]) == [b"v"]


@pytest.mark.parametrize(
    ("change", "is_erased"),
    [({}, True), ({"offset": 10}, False), ({"leader_epoch": 1}, False), ({"key": None}, False)],
)
def test_reader_knows_which_of_its_records_are_erased(change, is_erased):
    assert ErasedOrigins([erasure()]).includes(replace(ANN, **change)) == is_erased
