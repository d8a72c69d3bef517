"""The filter removes what a plain reading of an erasure says, and changes nothing else."""

from dataclasses import dataclass
from random import Random
from uuid import UUID

import pytest

from ottla.common.erasing.decoding import ContentDecoder, StoredSchemas
from ottla.common.erasing.digests import digests_of
from ottla.common.erasing.filter import Eraser
from ottla.common.record.batch import RecordBatch, restamped, split_batches, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.reader import iterate_records
from ottla.common.record.rewriting import without_records
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.model import dead_letters
from ottla.model.erasures import Erasure, PartitionReach, ReachKind, TopicReach
from tests.support.batches import batch

TOPIC_ID, LETTERS_ID, SALT = UUID(int=1), UUID(int=2), bytes(16)
DECODE = ContentDecoder(StoredSchemas())
KEYS = [None, b"", b"a", b"ab", b"\x00", b"k" * 300, b"l" * 70_000, *(b"%d" % n for n in range(12))]


@dataclass
class Wanted:
    """An erasure with its keys in the clear."""

    keys: list | None = None
    start: int = 0
    end: int = 100
    epoch: int = 9
    from_ms: int | None = None
    until_ms: int | None = None
    is_compacted: bool = False

    def erasure(self, *others):
        reach = PartitionReach(
            partition=0, leader_epoch=self.epoch, start_offset=self.start, end_offset=self.end
        )
        topic = TopicReach(
            topic_id=TOPIC_ID, name="t", partitions=(reach,), is_compacted=self.is_compacted
        )
        return Erasure(
            erasure_id="e",
            topics=(topic, *others),
            salt=SALT,
            key_digests=digests_of(self.keys or (), SALT),
            from_ms=self.from_ms,
            until_ms=self.until_ms,
        )

    def matches(self, offset, time_ms, key, epoch):
        return (
            self.start <= offset < self.end
            and epoch <= self.epoch
            and (self.keys is None or key in self.keys)
            and (self.from_ms is None or self.from_ms <= time_ms)
            and (self.until_ms is None or time_ms < self.until_ms)
        )

    @property
    def takes_whole_keys(self):
        return self.keys and (self.start, self.from_ms, self.until_ms) == (0, None, None)


def plainly_erased(records, epoch, all_wanted):
    for offset, time_ms, key, value, headers in records:
        found = [each for each in all_wanted if each.matches(offset, time_ms, key, epoch)]
        if not found:
            yield offset, time_ms, key, value, headers
        elif all(each.is_compacted and not each.takes_whole_keys for each in found) and (
            key is not None or (value is None and not headers)
        ):
            yield offset, time_ms, key, None, []


def fields(sent):
    return [
        (each.offset, each.timestamp_ms, each.key, each.value, list(each.headers))
        for each in iterate_records(sent)
    ]


def identity(header):
    offsets = header.base_offset, header.next_offset, header.partition_leader_epoch
    return *offsets, header.producer_id, header.producer_epoch, header.base_sequence


def stored(content, offset=0, epoch=0):
    pieces = restamped(RecordBatch.at(content), base_offset=offset, leader_epoch=epoch)
    return RecordBatch.at(b"".join(pieces))


def any_batch(random, codec, offset):
    builder = BatchBuilder(codec=codec, producer_id=7, producer_epoch=1, base_sequence=offset)
    for _ in range(random.randint(1, 9)):
        builder.append(
            key=random.choice(KEYS),
            value=random.choice([None, b"", b"ab", random.randbytes(200)]),
            headers=random.choice([(), [("a", b"ab")], [("b", None)]]),
            timestamp_ms=random.choice([1, 1_000, 10**6]) * random.randrange(100),
        )
    return stored(builder.build(), offset, offset // 20)


def any_wanted(random, is_compacted):
    def sometimes(value, otherwise=None):
        return value if random.random() < 0.4 else otherwise

    return Wanted(
        keys=random.choice([None, *(random.sample(KEYS[1:], count) for count in (1, 3, 10))]),
        start=sometimes(random.randrange(30), 0),
        end=sometimes(random.randrange(30, 60), 100),
        epoch=sometimes(random.randrange(3), 9),
        from_ms=sometimes(random.randrange(50_000)),
        until_ms=sometimes(random.randrange(50_000, 10**8)),
        is_compacted=is_compacted,
    )


@pytest.mark.extended
@pytest.mark.parametrize("codec", list(Codec))
def test_filter_agrees_with_a_plain_implementation_and_is_idempotent(codec):
    outcomes = set()
    for seed in range(60):
        random = Random(f"{codec} {seed}")
        wanted = [any_wanted(random, seed % 3 == 0) for _ in range(random.randint(1, 3))]
        eraser = Eraser([each.erasure() for each in wanted], TOPIC_ID, 0, DECODE)
        offset = 0
        while offset < 60:
            sent = any_batch(random, codec, offset)
            header, before = sent.header, fields(sent)
            expected = list(plainly_erased(before, header.partition_leader_epoch, wanted))

            kept = eraser.apply(sent)

            assert fields(split_batches(bytes(kept.view), check=True)[0]) == expected, seed
            assert identity(kept.header) == identity(header), seed
            assert (kept is sent, eraser.apply(kept) is kept) == (expected == before, True), seed
            outcomes.add((kept is sent, bool(expected)))
            offset = header.next_offset
    assert len(outcomes) == 3


def test_transaction_marker_is_never_erased():
    made = marker_batch(
        MarkerRecord(aborted=True, coordinator_epoch=0),
        producer_id=7,
        producer_epoch=0,
        timestamp_ms=1,
    )
    marker = stored(made.view)

    assert Eraser([Wanted().erasure()], TOPIC_ID, 0, DECODE).apply(marker) is marker


def test_malformed_batch_loses_all_records_if_a_readable_one_matches():
    whole = stored(batch(b"one", b"two", key=b"ada"))
    malformed = with_header(whole.header, bytes(whole.records)[:-3])

    kept = Eraser([Wanted(keys=[b"ada"]).erasure()], TOPIC_ID, 0, DECODE).apply(malformed)

    assert bytes(kept.view) == bytes(without_records(malformed).view)


@pytest.mark.parametrize(
    ("topic", "offset", "time_ms", "is_erased"),
    [(b"t", 5, 10, True), (b"other", 5, 10, False), (b"t", 100, 10, False), (b"t", 5, 9, False)],
)
def test_dead_letter_is_erased_if_its_original_is(topic, offset, time_ms, is_erased):
    reach = PartitionReach(partition=0, leader_epoch=0, end_offset=1)
    letters = TopicReach(
        topic_id=LETTERS_ID, name="dlq.t", partitions=(reach,), kind=ReachKind.DEAD_LETTERS
    )
    headers = [
        (dead_letters.TOPIC, topic),
        (dead_letters.PARTITION, b"0"),
        (dead_letters.OFFSET, b"%d" % offset),
        (dead_letters.TIMESTAMP, b"%d" % time_ms),
    ]
    eraser = Eraser([Wanted(from_ms=10).erasure(letters)], LETTERS_ID, 0, DECODE)

    assert bool(eraser.matching(stored(batch(b"v", headers=headers)))) == is_erased
