"""Any log, fetched in pieces of any size, yields exactly its committed records at their offsets."""

import random

import pytest

from ottla.common.record.batch import MAGIC_POSITION, crc_matches
from ottla.common.record.reader import iterate_records
from ottla.model.errors import CorruptMessageError
from ottla.model.replacing import replace
from ottla.tools.mirror.batches import continuation
from ottla.tools.mirror.origin import Stop
from tests.tools.mirror.fake_source import Log


def generated_log(chance):
    log = Log()
    for _ in range(40):
        producer = chance.choice([None, 1, 2, 3])
        if producer in log.open and chance.random() < 0.5:
            log.end_transaction(producer, aborted=chance.random() < 0.5)
        else:
            log.write(
                *(chance.randbytes(5) for _ in range(chance.randint(1, 3))), producer=producer
            )
    compacted = [each for each in log.batches[:-1] if not each.header.has_producer]
    for each in chance.sample(compacted, len(compacted) // 4):
        log.batches.remove(each)
    for producer in list(log.open):
        log.end_transaction(producer)
    log.start = chance.choice([0, chance.randrange(log.end), log.end])
    return log


@pytest.mark.parametrize("seed", range(60))
def test_copy_has_the_committed_records_in_consecutive_batches_without_producers(seed):
    chance = random.Random(seed)
    log, copied, end = generated_log(chance), [], 0

    while end < log.end:
        offset = max(end, log.start)
        found = continuation(log.read(offset, chance.randrange(600)), copied_end=end, offset=offset)
        assert found.end > end
        copied, end = [*copied, *found.batches], found.end

    assert [0, *(each.header.next_offset for each in copied)] == [
        *(each.header.base_offset for each in copied),
        log.end,
    ]
    records = [(r.offset, r.value) for each in copied for r in iterate_records(each)]
    assert [each for each in records if each[0] >= log.start] == log.committed()
    assert not any(each.header.has_producer or each.header.is_transactional for each in copied)
    assert all(map(crc_matches, copied))


def test_empty_copy_waits_for_the_batch_in_which_the_source_starts():
    log = Log()
    log.write(b"a", b"b", producer=1)
    log.start = 1

    assert not continuation(log.read(1, 999), copied_end=0, offset=1).batches


def test_batch_across_the_end_of_the_copy_is_a_divergence():
    log = Log()
    log.write(b"a", b"b")

    assert continuation(log.read(1, 999), copied_end=1, offset=1) is Stop.DIVERGED


@pytest.mark.parametrize("is_compacted", [False, True])
def test_only_missing_offsets_count_as_compaction(is_compacted):
    log = Log()
    log.write(b"a")
    log.write(b"b", b"c", producer=1)
    log.end_transaction(1, aborted=True)
    del log.batches[:is_compacted]

    assert continuation(log.read(0, 999), copied_end=0, offset=0).is_thinned == is_compacted


def with_byte(position, value):
    log = Log()
    log.write(b"a", producer=1)
    log.end_transaction(1)
    content = bytearray(log.read(0, 999).content)
    content[position] = value
    return replace(log.read(0, 999), content=content)


def test_damaged_batch_does_not_get_a_new_checksum():
    with pytest.raises(CorruptMessageError):
        continuation(with_byte(65, 0xEE), copied_end=0, offset=0)


def test_old_format_stops_the_partition():
    assert continuation(with_byte(MAGIC_POSITION, 1), copied_end=0, offset=0) is Stop.OLD_FORMAT
