"""A restored log ends at its point in time, with whole transactions and contiguous offsets."""

import pytest

from ottla.common.record.batch import RecordBatch, crc_matches, with_header, with_log_append_time
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.reader import iterate_records
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch, read_marker
from ottla.model.replacing import replace
from ottla.storage.chunks.batches import commit_time_ms, contiguous
from ottla.storage.chunks.chunk import Chunk, StoredFile
from ottla.tools.backup.batches import (
    committed,
    find_cut,
    has_stranded_records,
    outcomes_of,
    runs,
    up_to,
    without_repeats,
)
from ottla.tools.backup.manifest import PartitionBackup

BACKUP_MS = 1_000


def data(*times_ms, producer=-1, codec=Codec.NONE):
    numbered = {"producer_epoch": 0, "base_sequence": 0, "is_transactional": True}
    builder = BatchBuilder(codec, producer_id=producer, **(numbered if producer >= 0 else {}))
    for time_ms in times_ms:
        builder.append(key=None, value=b"%d" % time_ms * 50, timestamp_ms=time_ms)
    return RecordBatch.at(builder.build())


def marker(time_ms, producer, *, aborted=False):
    record = MarkerRecord(aborted, 0)
    return marker_batch(record, producer_id=producer, producer_epoch=0, timestamp_ms=time_ms)


def placed(batches, offset=0):
    log = []
    for batch in batches:
        header = replace(batch.header, base_offset=offset, partition_leader_epoch=3)
        log.append(with_header(header, batch.records))
        offset = header.next_offset
    return log


def restored(*batches, until_ms=None, has_whole_commits=True):
    """Store each batch as a chunk, and restore them."""
    log = placed(batches)
    chunks = {
        Chunk(
            file=StoredFile(name="1/1.log", size_bytes=0, crc32c=0),
            start_offset=batch.header.base_offset,
            end_offset=batch.header.next_offset,
            records=batch.header.record_count,
            max_timestamp_ms=batch.header.max_timestamp,
            has_transactions=batch.header.is_transactional,
            first_commit_ms=commit_time_ms(batch),
        ): batch.view
        for batch in log
    }
    end_offset = log[-1].header.next_offset
    partition = PartitionBackup(start_offset=0, end_offset=end_offset, chunks=tuple(chunks))
    cut = find_cut(
        partition,
        backup_ms=BACKUP_MS,
        until_ms=until_ms,
        has_whole_commits=has_whole_commits,
        read=chunks.get,
    )
    return list(contiguous(up_to(log, cut), range(cut.end_offset)))


def shown(batches):
    """Return a record's time, or what else is there, for each offset."""
    found = []
    for batch in batches:
        assert crc_matches(batch)
        assert batch.header.base_offset == len(found)
        times = {each.offset: each.timestamp_ms for each in iterate_records(batch)}
        if batch.header.is_control:
            found.append("abort" if read_marker(batch).aborted else "commit")
        else:
            found += [times.get(n, "gap") for n in range(len(found), batch.header.next_offset)]
    return found


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.ZSTD])
def test_log_ends_within_a_batch_before_the_first_later_record(codec):
    batches = data(10), data(20, 30, 40, 25, codec=codec), data(5)

    assert shown(restored(*batches, until_ms=30)) == [10, 20, 30]


def test_log_is_empty_before_its_first_record():
    assert restored(data(10, 20), until_ms=9) == []


def test_open_transactions_are_aborted_after_the_last_record():
    batches = data(10, producer=1), data(20, producer=2), data(30)

    assert shown(restored(*batches)) == [10, 20, 30, "abort", "abort"]


def test_commit_in_the_cut_is_restored_whatever_its_time():
    assert shown(restored(data(10, producer=1), marker(BACKUP_MS + 1, 1))) == [10, "commit"]


def test_commit_after_the_time_of_a_backup_of_0_3_0_is_aborted():
    batches = data(10, producer=1), marker(BACKUP_MS, 1), data(20, producer=1)

    found = shown(restored(*batches, marker(BACKUP_MS + 1, 1), has_whole_commits=False))

    assert found == [10, "commit", 20, "abort"]


def test_transaction_committed_in_time_is_whole_although_later_records_precede_its_marker():
    batches = data(10, producer=1), data(90), data(95, producer=1), marker(50, 1), data(20)

    assert shown(restored(*batches, until_ms=50)) == [10, "gap", 95, "commit"]


def test_transaction_committed_too_late_is_aborted_although_its_records_are_in_time():
    batches = data(10, producer=1), data(20, producer=2), marker(60, 1), marker(40, 2)

    assert shown(restored(*batches, until_ms=50)) == [10, 20, "abort", "commit"]


def test_log_append_time_does_not_change_the_time_of_a_commit():
    assert commit_time_ms(with_log_append_time(marker(40, 1), now_ms=70)) == 40


def test_running_cluster_gets_committed_records_without_producers():
    log = restored(
        *(data(1, producer=1), data(2, producer=2), data(3), marker(4, 1, aborted=True)),
        *(data(5, producer=1), marker(6, 2), marker(7, 1), marker(8, 9), data(9, producer=2)),
    )

    batches = list(contiguous(committed(log, outcomes_of(log)), range(9)))

    assert shown(batches) == ["gap", 2, 3, "gap", 5, "gap", "gap", "gap", "gap"]
    assert not any(each.header.has_producer or each.header.is_transactional for each in batches)


def test_offsets_beyond_32_bits_are_reached_in_runs_that_fit_a_segment():
    start = 5 * 2**31

    found = list(runs(contiguous(placed([data(1)], start), range(start + 1))))

    spans = [run[-1].header.next_offset - run[0].header.base_offset for run in found]
    assert sum(spans) == start + 1
    assert max(spans) < 2**31


def test_batch_that_reaches_beyond_its_predecessor_is_not_skipped_as_a_repeat():
    short, long = data(1, 2), data(1, 2, 3)

    kept = without_repeats([short, short, long])

    assert [batch.header.next_offset for batch in kept] == [2, 3]


@pytest.mark.parametrize(
    ("batches", "is_stranded"),
    [
        ([data(10, 900_000, 20)], True),
        ([data(10), data(900_000), data(900_001), data(20)], True),
        ([data(10, 60, 20, 900_000)], False),
        ([data(10), data(60), data(900_000, 70)], False),
    ],
)
def test_record_in_time_is_stranded_only_after_a_far_later_one(batches, is_stranded):
    content = b"".join(each.view for each in placed(batches))

    assert has_stranded_records(content, until_ms=50) == is_stranded
