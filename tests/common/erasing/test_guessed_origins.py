"""What a stream application of 0.8.0 wrote is erased only as far as it shows whose it is."""

from uuid import UUID

import msgspec
import pytest

from ottla.common.erasing.decoding import ContentDecoder, StoredSchemas
from ottla.common.erasing.digests import digests_of, identity_digest_of
from ottla.common.erasing.fields import fingerprint
from ottla.common.erasing.filter import Eraser
from ottla.common.record.batch import RecordBatch
from ottla.model.erasures import Erasure, PartitionReach, ReachKind, Selection, TopicReach
from tests.support.batches import batch

SALT, DERIVED_ID = bytes(16), UUID(int=2)
KEY_7 = Selection(
    digests=digests_of([b'{"id":7}'], SALT), identity_digests=identity_digest_of(b"7", SALT)
)
BUYER_7 = Selection(field="buyer", digests=digests_of([fingerprint("buyer", "7")], SALT))

TIMES = b"|" + bytes(8) + b"|" + bytes(8)
MAIN, OWN = [("__column_family__", b"default")], [("__column_family__", b"ottla")]
JOIN = "changelog__app--repartition.orders.join-people--rows"
ORDER = [b'j{"buyer": 7}', b"b7", 0, [], "orders/1", [["7"], []], False]
ROW = [b'j{"id": 7}', b"jnull", 0, [], "people/0", [["7"], []], True]
GROUPED = [("ottla.origin", b"orders/0")]

RECORDS = {
    "state": ("changelog__app--people--default", b'{"id":7}|"seen"', b"1", MAIN),
    "row": (JOIN, b'["7"]' + TIMES, b'"j{\\"id\\": 7}"', MAIN),
    "sent row": ("repartition__app--orders--join-people", b"", msgspec.msgpack.encode(ROW), []),
    "waiting": (JOIN, b"7", msgspec.msgpack.encode([ORDER, 0, "", 0]), OWN),
    "grouped": ("repartition__app--orders--shop", b"7", b'{"buyer":7}', GROUPED),
    "window": ("changelog__app--repartition.orders.buyer--sum", b"7" + TIMES, b"1", MAIN),
    "regrouped": ("changelog__app--orders--groupby--buyer--sum", b"7" + TIMES, b"1", MAIN),
    "late": ("late__app", b"1", b'{"buyer":7}', [("ottla.source", b"orders/0/3")]),
    "other group": ("changelog__app--people--groupby--age--sum", b"7" + TIMES, b"1", MAIN),
    "other topic": ("changelog__app--repartition.orders.old.buyer--sum", b"7" + TIMES, b"1", MAIN),
    "malformed": ("repartition__app--orders--join-people", b"7", b"\x93", []),
    "new": ("changelog__app--people--default", b"7|1", b"1", [*MAIN, ("ottla.derived.x", b"")]),
}


def is_erased(source, selection, record):
    name, key, value, headers = record
    offsets = (PartitionReach(partition=0, leader_epoch=0, end_offset=10),)
    named = TopicReach(topic_id=UUID(int=1), name=source, partitions=offsets, selection=selection)
    derived = TopicReach(topic_id=DERIVED_ID, name=name, partitions=offsets, kind=ReachKind.DERIVED)
    erasure = Erasure(erasure_id="e", topics=(named, derived), salt=SALT, covers_namesakes=True)
    eraser = Eraser([erasure], DERIVED_ID, 0, ContentDecoder(StoredSchemas()))
    return bool(eraser.matching(RecordBatch.at(batch(value, key=key, headers=headers))))


@pytest.mark.parametrize(
    ("source", "selection", "erased"),
    [
        ("people", KEY_7, {"state", "row", "sent row"}),
        ("orders", BUYER_7, {"waiting", "grouped", "window", "regrouped", "late"}),
        ("orders", KEY_7, set()),
    ],
)
def test_a_selection_takes_the_records_that_show_its_topic_and_key_or_field(
    source, selection, erased
):
    assert {name for name, each in RECORDS.items() if is_erased(source, selection, each)} == erased
