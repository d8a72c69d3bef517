"""A read has exactly the committed records that it selects, and its position exactly the rest."""

import asyncio
import random
from datetime import UTC, datetime, timedelta

import pyarrow as pa
import pytest

from ottla import tables
from ottla.client import TopicPartition
from ottla.client.blocking import Producer
from ottla.client.loop_thread import LoopThread
from ottla.model.errors import OffsetOutOfRangeError, UnknownTopicOrPartitionError
from ottla.tables.topic import FETCH_BYTES
from tests.tables.topics import COMPACTED, EAGERLY_COMPACTED, T0, wait_until

pytestmark = pytest.mark.integration


def numbers(count, start=0):
    return [{"n": n} for n in range(start, start + count)]


def large(topics, responses=4, **options):
    """Return a topic that takes several fetches."""
    return topics.new([b"x" * (FETCH_BYTES // 8)] * 8 * responses, **options)


@pytest.mark.extended
@pytest.mark.parametrize("codec", ["gzip", "snappy", "lz4", "zstd"])
def test_compressed_batches_are_read(topics, codec):
    topic = topics.new()
    with Producer(**topics.options, compression_type=codec) as producer:
        topics.send(topic, numbers(300), producer=producer)

    assert topics.column(topic, "n") == list(range(300))


@pytest.mark.extended
def test_aborted_and_open_transactions_are_left_out_and_the_next_read_gets_the_commit(topics):
    topic = topics.new(numbers(1))
    with Producer(**topics.options, transactional_id=topic) as producer:
        producer.begin_transaction()
        topics.send(topic, [{"aborted": True}], producer=producer)
        producer.abort_transaction()
        producer.begin_transaction()
        topics.send(topic, numbers(1, 1), producer=producer)
        first = topics.read(topic)
        producer.commit_transaction()
    wait_until(lambda: len(topics.read(topic)) == 2)

    assert (first.column_names[:2], first["n"].to_pylist()) == (["n", "_partition"], [0])
    assert topics.column(topic, "n", after=tables.position_of(first)) == [1]


def test_records_that_arrive_during_a_scan_are_left_to_the_next(topics):
    topic = topics.new(numbers(2))
    scan = topics.scan(topic)
    topics.send(topic, numbers(1, 2))

    assert pa.table(scan)["n"].to_pylist() == [0, 1]
    assert topics.column(topic, "n", after=scan.position) == [2]


@pytest.mark.extended
def test_times_select_by_timestamps_in_any_order(topics):
    topic = topics.new()
    for n in (5, 1, 9, 0, 4, 3):
        topics.send(topic, numbers(1, n), timestamp_ms=T0 + 1_000 * n)
    at = datetime.fromtimestamp(T0 // 1_000 + 3, UTC)

    assert topics.column(topic, "n", since=at, until=T0 + 9_000) == [5, 4, 3]
    assert topics.column(topic, "n", since=at + timedelta(microseconds=1)) == [5, 9, 4]
    assert topics.column(topic, "n", until=at.replace(tzinfo=None).isoformat()) == [1, 0]
    assert topics.column(topic, "n", since=T0 + 10_000) == []


def test_duration_counts_back_from_now(topics):
    topic = topics.new(numbers(1), timestamp_ms=10**12)
    topics.send(topic, numbers(1, 1))

    assert topics.column(topic, "n", since="1d") == [1]
    assert topics.column(topic, "n", until=timedelta(hours=1)) == [0]


@pytest.mark.extended
def test_partitions_and_offsets_select(topics):
    topic = topics.new(partitions=3)
    for partition in range(3):
        topics.send(topic, numbers(5, 10 * partition), partition=partition)

    assert topics.column(topic, "n", partitions=[2, 0], offsets=range(3, 99)) == [3, 4, 23, 24]
    assert topics.column(topic, "n", offsets={1: range(1, 3)}) == [11, 12]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"partitions": [1]}, "has no partition 1; use 0 to 0"),
        ({"offsets": (1, 2)}, r"use range\(100, 200\)"),
        ({"since": "yesterday"}, "since: 'yesterday' is not a valid time"),
        ({"since": 1_800_000_000}, "if you meant seconds"),
        ({"until": datetime(2026, 1, 1)}, "without a time zone"),  # noqa: DTZ001
        ({"columns": "n"}, "specify a list"),
        ({"limit": -1}, "specify a number"),
        ({"on_error": "ignore"}, "use 'fail', 'keep' or 'skip'"),
        ({"after": "7"}, "not a position"),
        ({"max_bytes": 10}, "use tables.scan"),
    ],
)
def test_invalid_argument_is_rejected_with_a_remedy(topics, options, message):
    with pytest.raises(tables.TableError, match=message):
        topics.read(topics.new(numbers(1)), **options)


def test_empty_topic_is_an_empty_table(topics):
    table = topics.read(topics.new(), columns=["n", "_offset"])

    assert (len(table), table.column_names) == (0, ["n", "_offset"])


@pytest.mark.extended
def test_read_works_inside_a_running_event_loop(topics):
    topic = topics.new(numbers(2))

    async def cell():
        return topics.column(topic, "n"), topics.sql(f"select max(n) as n from {topic}").to_pylist()

    assert asyncio.run(cell()) == ([0, 1], [{"n": 1}])


@pytest.mark.extended
def test_scan_that_is_closed_early_does_not_look_complete(topics):
    with topics.scan(large(topics)) as scan:
        next(scan)

    with pytest.raises(tables.TableError, match="closed"):
        list(scan)


def test_abandoned_scan_disconnects(topics):
    users = LoopThread._users
    next(topics.scan(large(topics, 2)))

    assert LoopThread._users == users


# --- Positions ---


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(3))
def test_reads_from_position_to_position_return_each_record_once(topics, seed):
    chance, topic = random.Random(seed), topics.new(partitions=2)
    committed, seen, position = [], [], None
    with Producer(**topics.options, transactional_id=topic) as producer:
        for turn in range(8):
            values = numbers(chance.randrange(1, 9), 10 * turn)
            producer.begin_transaction()
            topics.send(topic, values, producer=producer, partition=chance.randrange(2))
            if turn and chance.random() < 0.3:
                producer.abort_transaction()
            else:
                producer.commit_transaction()
                committed += (each["n"] for each in values)
            options = chance.choice(
                [{}, {"limit": chance.randrange(4)}, {"partitions": [turn % 2]}]
            )
            table = topics.read(topic, after=position, columns=["n"], **options)
            seen, position = seen + table["n"].to_pylist(), tables.position_of(table)
    wait_until(lambda: len(topics.read(topic)) == len(committed))

    assert sorted(seen + topics.column(topic, "n", after=position)) == committed


@pytest.mark.extended
def test_position_within_a_scan_follows_its_batches(topics):
    topic = large(topics, 2)
    with topics.scan(topic) as scan:
        first = next(scan)["_offset"].to_pylist()

    assert 0 < len(first) < 16
    assert first + topics.column(topic, "_offset", after=scan.position) == list(range(16))


@pytest.mark.extended
def test_read_without_new_records_keeps_the_columns_and_the_position(topics):
    first = topics.read(topic := topics.new(numbers(2)))

    second = topics.read(topic, after=tables.position_of(first))

    assert (len(second), second.schema) == (0, first.schema)
    assert tables.position_of(second) == tables.position_of(first)


@pytest.mark.extended
def test_position_covers_a_partition_that_was_added(topics):
    topic = topics.new(numbers(2))
    position = tables.position_of(topics.read(topic))
    topics.admin.create_partitions({topic: 2})
    with Producer(**topics.options) as producer:
        topics.send(topic, numbers(2, 2), producer=producer, partition=1)

    assert topics.column(topic, "n", after=position) == [2, 3]
    topics.admin.delete_records({TopicPartition(topic, 1): 1})
    with pytest.raises(OffsetOutOfRangeError, match=f"offsets 0 to 0 of {topic}-1 were deleted"):
        topics.read(topic, after=position)


@pytest.mark.extended
def test_position_is_valid_until_a_record_after_it_is_deleted(topics):
    topic = topics.new(numbers(2))
    position = tables.position_of(topics.read(topic))
    topics.send(topic, numbers(2, 2))

    topics.admin.delete_records({TopicPartition(topic, 0): 2})
    assert topics.column(topic, "n", after=position) == [2, 3]
    topics.admin.delete_records({TopicPartition(topic, 0): 3})
    with pytest.raises(OffsetOutOfRangeError, match=r"offsets 2 to 2 .* were deleted"):
        topics.read(topic, after=position)


def test_position_of_another_or_a_recreated_topic_is_rejected(topics):
    topic = topics.new(numbers(2))
    position = tables.position_of(topics.read(topic))
    topics.admin.delete_topics([topic])
    with Producer(**topics.options) as producer:
        topics.new(numbers(5), name=topic, producer=producer)

    with pytest.raises(tables.TableError, match="another topic named"):
        topics.read(topic, after=position)
    with pytest.raises(tables.TableError, match=f"belongs to topic '{topic}'"):
        topics.read(topics.new(), after=position)


def test_read_with_until_has_no_position(topics):
    with pytest.raises(tables.TableError, match="without until"):
        tables.position_of(topics.read(topics.new(), until="1h"))


def test_retention_that_overtakes_a_scan_fails_it(topics):
    topic = large(topics)
    scan = topics.scan(topic)
    next(scan)
    topics.admin.delete_records({TopicPartition(topic, 0): 31})

    with pytest.raises(OffsetOutOfRangeError, match="were deleted before they were read"):
        list(scan)


def test_topic_that_is_recreated_during_a_scan_fails_it(topics):
    topic = topics.new(numbers(2))
    scan = topics.scan(topic)
    topics.admin.delete_topics([topic])
    with Producer(**topics.options) as producer:
        topics.new(numbers(5), name=topic, producer=producer)

    with pytest.raises(tables.TableError, match="recreated"):
        list(scan)


@pytest.mark.slow
def test_missing_topic_is_an_error(topics):
    with pytest.raises(UnknownTopicOrPartitionError, match="'missing' does not exist"):
        topics.read("missing")


# --- Compacted topics ---

HISTORY = [(b"a", {"n": 1}), (b"b", {"n": 2}), (b"c", {"n": 3}), (b"a", {"n": 4}), (b"b", None)]


@pytest.mark.extended
def test_compacted_topic_gives_the_latest_values_or_its_history(topics):
    topic = topics.new(HISTORY, configs=COMPACTED)

    latest, history = topics.read(topic), topics.read(topic, latest=False)

    assert latest.select(["_key", "n"]).to_pydict() == {"_key": ["c", "a"], "n": [3, 4]}
    assert "_deleted" not in latest.column_names
    assert history["n"].to_pylist() == [1, 2, 3, 4, None]
    assert history["_deleted"].to_pylist() == [False] * 4 + [True]


@pytest.mark.extended
def test_selection_revives_no_old_value(topics):
    topic = topics.new(HISTORY[:3], configs=COMPACTED, timestamp_ms=T0 + 5)
    topics.send(topic, HISTORY[3:], timestamp_ms=T0)

    for options in ({"offsets": range(3)}, {"since": T0 + 1}, {"limit": 1}):
        assert topics.column(topic, "n", **options) == [3]


@pytest.mark.extended
def test_latest_values_after_a_position_include_deletions(topics):
    topic = topics.new(HISTORY[:3], configs=COMPACTED)
    position = tables.position_of(topics.read(topic))
    topics.send(topic, HISTORY[3:])

    changes = topics.read(topic, after=position).select(["_key", "_deleted"]).to_pydict()

    assert changes == {"_key": ["a", "b"], "_deleted": [False, True]}


@pytest.mark.extended
def test_latest_of_an_ordinary_topic_is_per_partition_and_keeps_records_without_a_key(topics):
    topic = topics.new([*HISTORY, *numbers(2, 5)], partitions=2, partition=0)
    topics.send(topic, [(b"a", {"n": 7})], partition=1)

    assert topics.column(topic, "n", latest=True) == [3, 4, 5, 6, 7]


@pytest.mark.extended
def test_latest_values_of_more_than_one_reduction(topics):
    padding = "x" * (FETCH_BYTES // 8)
    values = [(b"%d" % (n % 7 if n else 9), {"n": n, "padding": padding}) for n in range(80)]

    assert topics.column(topics.new(values, configs=COMPACTED), "n") == [0, *range(73, 80)]


@pytest.mark.usefixtures("frequent_compaction")
def test_key_that_compaction_replaces_during_a_scan_is_not_lost(topics):
    topic = topics.new(HISTORY[:3], configs=EAGERLY_COMPACTED)
    scan = topics.scan(topic)
    topics.send(topic, [(b"a", {"n": 4})])

    def is_compacted():
        topics.send(topic, [(b"c", {"n": 3})])
        return 1 not in topics.column(topic, "n", latest=False)

    wait_until(is_compacted)

    assert sorted(pa.table(scan)["n"].to_pylist()) == [2, 3, 4]


@pytest.mark.extended
def test_null_that_earlier_releases_captured_is_a_deletion(topics):
    records = [(b'{"id":1}', {"id": 1}), (b'{"id":2}', {"id": 2}), (b'{"id":1}', b"null")]
    topic = topics.new(records, configs=COMPACTED)

    latest = topics.read(topic)
    history = topics.read(topic, latest=False, columns=["_deleted", "_value"])

    assert (latest["id"].to_pylist(), "value" in latest.column_names) == ([2], False)
    assert history.to_pylist()[2] == {"_deleted": True, "_value": b"null"}


def test_null_under_any_other_key_fails_unless_it_is_skipped_or_kept(topics):
    topic = topics.new([(b"a", {"n": 1}), (b"b", b"null")], configs=COMPACTED)

    with pytest.raises(tables.TableError, match="offset 1 has the value null"):
        topics.sql(f"select count(*) from {topic}")
    assert topics.column(topic, "n", on_error="skip") == [1]
    assert topics.column(topic, "n", on_error="keep") == [1, None]


def delete_and_compact(topics, topic, key):
    topics.send(topic, [(key, None)])

    def is_removed():
        topics.send(topic, [(b"other", {"n": 0})])
        return key.decode() not in topics.column(topic, "_key", latest=False)

    wait_until(is_removed)


@pytest.mark.extended
@pytest.mark.usefixtures("frequent_compaction")
@pytest.mark.parametrize("latest", [None, pytest.param(False, marks=pytest.mark.slow)])
def test_read_with_a_position_fails_if_a_tombstone_was_removed_before_it(topics, latest):
    configs = EAGERLY_COMPACTED | {"delete.retention.ms": "0"}
    topic = topics.new([(b"a", {"n": 1}), (b"b", {"n": 2})], configs=configs)
    position = tables.position_of(topics.read(topic))
    delete_and_compact(topics, topic, b"b")

    with pytest.raises(OffsetOutOfRangeError, match=r"removed tombstones .*delete\.retention\.ms"):
        topics.read(topic, after=position, latest=latest)
    assert not topics.read(topic, after=tables.position_of(topics.read(topic)))


@pytest.mark.extended
def test_records_after_an_open_transaction_are_reported(topics, caplog):
    topic = topics.new()
    with Producer(**topics.options, transactional_id=topic) as producer, producer.transaction():
        topics.send(topic, [{"n": 0}], producer=producer)
        topics.send(topic, [{"n": 1}] * 2)

        assert len(topics.read(topic)) == 0
    assert f"an open transaction hides up to 3 records at the end of {topic}-0" in caplog.text
