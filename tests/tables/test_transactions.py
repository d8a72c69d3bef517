"""A read has all of a transaction or none, and reads with positions get each record once."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pyarrow as pa
import pytest

from ottla import tables
from ottla.client.blocking import Producer
from ottla.testing.cluster_processes import ClusterProcesses
from tests.tables.topics import COMPACTED, EAGERLY_COMPACTED, T0, Topics, wait_until

pytestmark = pytest.mark.integration


@contextmanager
def open_transaction(topics, topic, value, **options):
    """Commit at the end of the block."""
    with Producer(**topics.options, transactional_id=f"{topic}-slow") as slow, slow.transaction():
        topics.send(topic, [value], producer=slow, **options)
        yield


def commit(topics, *parts, aborts=False, **options):
    """Each part is a topic, a partition and its values."""
    with Producer(**topics.options, transactional_id=f"{parts[0][0]}-quick") as producer:
        producer.begin_transaction()
        for topic, partition, values in parts:
            topics.send(topic, values, producer=producer, partition=partition, **options)
        producer.abort_transaction() if aborts else producer.commit_transaction()


@pytest.mark.extended
def test_transaction_behind_an_open_one_is_read_whole_and_only_once(topics):
    topic, seen, position = topics.new(partitions=2), [], None

    def read(**options):
        nonlocal position
        table = topics.read(topic, after=position, columns=["value"], **options)
        position = tables.position_of(table)
        seen.append(table["value"].to_pylist())

    with open_transaction(topics, topic, 9, partition=1):
        commit(topics, (topic, 1, [-1]), aborts=True)
        commit(topics, (topic, 0, [1]), (topic, 1, [2, 3]), timestamp_ms=T0)
        topics.send(topic, [8], partition=1)
        assert topics.column(topic, "value", since=T0) == [1, 2, 3]
        read(limit=2)
        read()
        read()
    read()
    read()

    assert seen == [[1, 2], [3], [], [9, 8], []]


def test_query_has_a_transaction_in_all_of_its_topics(topics):
    debits, credits_ = topics.new(), topics.new()
    with open_transaction(topics, credits_, 100):
        commit(topics, (debits, 0, [-5]), (credits_, 0, [5]))

        rows = topics.sql(f"select value from {debits} union all select value from {credits_}")

    assert sorted(rows["value"].to_pylist()) == [-5, 5]


@pytest.mark.extended
def test_latest_values_are_those_of_the_start_of_the_read(topics):
    topic = topics.new(partitions=2, configs=COMPACTED)
    commit(topics, (topic, 0, [(b"a", 5)]), (topic, 1, [(b"b", -5)]))
    scan = topics.scan(topic)
    first = next(scan)
    commit(topics, (topic, 0, [(b"a", 7)]), (topic, 1, [(b"b", -7)]))

    assert pa.Table.from_batches([first, *scan])["value"].to_pylist() == [5, -5]


def test_older_value_of_a_slow_transaction_does_not_replace_one_that_was_read_ahead(topics):
    topic = topics.new(configs=COMPACTED)
    with open_transaction(topics, topic, (b"a", 1)):
        commit(topics, (topic, 0, [(b"a", 2)]))
        position = tables.position_of(topics.read(topic))

    assert topics.column(topic, "value", after=position) == [2]


@pytest.mark.slow
@pytest.mark.usefixtures("frequent_compaction")
def test_compaction_during_a_scan_fails_it_rather_than_divide_a_transaction(topics):
    topic = topics.new([(b"a", 1)], configs=EAGERLY_COMPACTED)
    scan = topics.scan(topic)

    def is_compacted():
        commit(topics, (topic, 0, [(b"a", 2)]))
        return 1 not in topics.column(topic, "value", latest=False)

    wait_until(is_compacted)

    with pytest.raises(tables.TableError, match="was compacted during the read"):
        list(scan)


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_ledger_of_concurrent_producers_balances_in_every_read():
    stop, booked = threading.Event(), []

    def book(name):
        with Producer(cluster.bootstrap, transactional_id=name) as producer:
            while not stop.is_set():
                with producer.transaction():
                    for partition, amount in enumerate([5, -1, -1, -1, -1, -1]):
                        producer.send(topic, {"amount": amount}, partition=partition)
                booked.append(name)

    with ClusterProcesses() as cluster, Topics(cluster.bootstrap) as topics:
        topic, sums, rows, position = topics.new(partitions=6, replicas=3), set(), 0, None

        def read():
            nonlocal rows, position
            table = topics.read(topic, columns=["amount"], after=position)
            rows, position = rows + len(table), tables.position_of(table)
            sums.add(sum(table["amount"].to_pylist()))

        with ThreadPoolExecutor() as threads:
            writers = [threads.submit(book, name) for name in "abc"]
            try:
                wait_until(lambda: len(set(booked)) == 3)
                for _ in range(20):
                    read()
            finally:
                stop.set()
        for each in writers:
            each.result()
        read()

    assert (sums, rows) == ({0}, 6 * len(booked))
