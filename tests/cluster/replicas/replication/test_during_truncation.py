"""Retention, rolling and compaction leave a log alone while it is being truncated."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from ottla.model.replacing import replace
from ottla.storage.log.log import PartitionLog
from tests.cluster.compactions import compactor_of
from tests.cluster.replicas.replication.copying import Pair
from tests.cluster.replicas.replication.following import turns
from tests.cluster.world import DIRECTORY, ME, OTHER, START_MS, until
from tests.storage.compacting import keyed, records_in


@pytest.fixture
async def pair() -> AsyncIterator[Pair]:
    pair = Pair()
    await pair.start()
    yield pair
    pair.one.disk.let_go()
    await pair.stop()


def record(value: bytes) -> bytes:
    return bytes(keyed((b"key", value), at_ms=START_MS).view)


async def begin_truncation(pair: Pair, **configs: str) -> PartitionLog:
    """Return the log of broker 1: a committed segment, and one that waits to be truncated."""
    await pair.put_orders(**configs)
    partition = pair.one.partition("orders")
    for value in (b"first", b"second"):
        await pair.one.appended(record(value), name="orders")
    await pair.copied()
    await pair.two.disconnect()
    partition.log.roll(now_ms=START_MS)
    await pair.one.appended(record(b"lost"), name="orders", acks=1)
    await pair.one.flushed()
    await pair.change(leader=OTHER, to=(pair.two,))
    await pair.two.appended(record(b"third"), name="orders", acks=1)
    pair.one.disk.hold()  # The truncation waits for the sync of the next record.
    await pair.one.appended(record(b"lost too"), name="orders", acks=1)
    await pair.change(to=(pair.one,))
    await until(lambda: partition.is_truncating)
    return partition.log


async def finish_truncation(pair: Pair) -> None:
    pair.one.disk.let_go()
    await until(lambda: not pair.one.partition("orders").is_truncating)


@pytest.mark.extended
async def test_retention_waits_until_a_truncated_replica_leads_again(pair: Pair) -> None:
    log = await begin_truncation(pair, retention_ms="1000")

    pair.one.clock.passed_ms += 2_000
    await pair.one.maintenance.run_due()
    assert log.log_start_offset == 0

    await finish_truncation(pair)
    await pair.change(leader=ME)
    pair.one.clock.passed_ms += 2_000
    await pair.one.maintenance.run_due()
    assert log.log_start_offset >= 2


@pytest.mark.extended
async def test_segment_is_not_rolled_during_a_truncation(pair: Pair) -> None:
    log = await begin_truncation(pair, segment_ms="1000")

    pair.one.clock.passed_ms += 2_000
    await pair.one.maintenance.run_due()

    assert log.segment_count == 2


@pytest.mark.extended
async def test_compaction_waits_for_the_end_of_a_truncation(pair: Pair) -> None:
    log = await begin_truncation(pair, cleanup_policy="compact")
    compactor = compactor_of(pair.one)

    await compactor.run_due()
    assert records_in(log)[0] == (0, b"key", b"first")

    await finish_truncation(pair)
    await compactor.run_due()
    assert records_in(log)[0] == (1, b"key", b"second")


async def test_new_settings_request_no_flush_during_a_truncation(pair: Pair) -> None:
    # With write caching nothing else has requested one, and the truncation waits for its own sync.
    await begin_truncation(pair, write_caching="true")
    await until(lambda: pair.one.disk.waiting)
    partition = pair.one.partition("orders")
    assert not pair.one.rounds.waits()
    assert partition.log.recovery_point < partition.log.log_end_offset

    (part,) = pair.image.topics["orders"].partitions
    altering = asyncio.create_task(pair.put_orders(part=part, write_caching="false"))
    await until(lambda: not partition.log.config.write_caching)
    await turns()
    is_requested, is_truncating = bool(pair.one.rounds.waits()), partition.is_truncating
    await finish_truncation(pair)
    await altering

    assert is_truncating
    assert not is_requested


@pytest.mark.extended
async def test_log_of_a_deleted_topic_stays_until_its_truncation_ends(pair: Pair) -> None:
    await begin_truncation(pair)

    deleting = asyncio.create_task(pair.put(topics={}, topic_names={}))
    await until(lambda: not pair.one.replicas.partitions)
    pair.one.disk.let_go()
    await deleting

    assert pair.one.directory.failure is None
    assert "orders-0" not in pair.one.disk.list(DIRECTORY)


@pytest.mark.extended
async def test_room_on_the_disk_requests_no_flush_during_a_truncation(pair: Pair) -> None:
    await begin_truncation(pair, write_caching="true", flush_messages="1000")
    await until(lambda: pair.one.disk.waiting)
    partition = pair.one.partition("orders")
    partition.log.reconfigure(replace(partition.log.config, write_caching=False))

    partition.resume()
    await turns()
    is_requested = bool(pair.one.rounds.waits())
    await finish_truncation(pair)

    assert not is_requested
