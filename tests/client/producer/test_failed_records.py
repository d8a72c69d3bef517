"""Each record is acknowledged, or its failure reaches the program; an invalid one fails alone."""

import asyncio
import random
from contextlib import suppress
from itertools import repeat

import pytest

from ottla.client import RecordsFailedError
from ottla.client.errors import TransactionAbortedError
from ottla.client.producer.accumulator import Accumulator
from ottla.client.producer.delivery import RecordHandle
from ottla.client.producer.ledger import FAILED_BATCHES_MAX, Ledger
from ottla.client.producer.producer import Producer
from ottla.client.settings import ProducerSettings
from ottla.model.errors import InvalidRecordError, OttlaError, TransactionAbortableError
from tests.client.fake_broker import Fault, Refusal
from tests.support.polling import until
from tests.support.seeds import seeds

BAD = b"bad"


@pytest.fixture(autouse=True)
def log(cluster):
    (partition,) = cluster.topics["web"]
    partition.invalid_value = BAD
    return partition


async def send(producer, *values):
    await producer.partitions_for("web")
    return [producer.send_nowait("web", value) for value in values]


async def test_flush_raises_for_failures_that_no_handle_has_reported(cluster):
    async with Producer(cluster.bootstrap) as producer:
        await send(producer, b"a", BAD, b"b", BAD)
        with pytest.raises(RecordsFailedError, match="2 records failed, the first for web-0") as it:
            await producer.flush()

    assert it.value.count == 2
    assert isinstance(it.value.__cause__, InvalidRecordError)


async def test_producer_continues_after_a_reported_failure(cluster, log):
    async with Producer(cluster.bootstrap) as producer:
        await send(producer, b"a", BAD)
        with pytest.raises(RecordsFailedError):
            await producer.flush()
        await send(producer, b"b")
        await producer.flush()

    assert log.values() == [b"a", b"b"]


async def test_concurrent_flushes_all_raise(cluster):
    async with Producer(cluster.bootstrap) as producer:
        await send(producer, BAD)
        errors = await asyncio.gather(producer.flush(), producer.flush(), return_exceptions=True)

    assert [type(each) for each in errors] == [RecordsFailedError] * 2


async def test_checked_handle_reports_only_its_own_record(cluster):
    producer = Producer(cluster.bootstrap)
    await producer.start()
    first, _ = await send(producer, BAD, BAD)
    for _ in range(2):
        with pytest.raises(InvalidRecordError):
            await first

    with pytest.raises(RecordsFailedError, match="1 record failed"):
        await producer.stop()


async def test_callback_that_checks_its_handle_reports_the_failure(cluster):
    errors = []
    async with Producer(cluster.bootstrap) as producer:
        (handle,) = await send(producer, BAD)
        await until(handle.done)
        handle.add_done_callback(lambda done: errors.append(done.exception()))
        await producer.flush()

    assert [type(each) for each in errors] == [InvalidRecordError]


async def leave(cluster, error=None, **options):
    async with Producer(cluster.bootstrap, **options) as producer:
        if "transactional_id" in options:
            await producer.begin_transaction()
        await send(producer, b"a", BAD)
        if error is not None:
            raise error


async def test_end_of_the_block_raises(cluster):
    with pytest.raises(RecordsFailedError):
        await leave(cluster)


async def test_error_of_the_block_continues_with_a_note(cluster, log):
    with pytest.raises(KeyError) as raised:
        await leave(cluster, KeyError("mine"))

    assert "1 record failed for web-0" in raised.value.__notes__[0]
    assert log.values() == [b"a"]


@pytest.mark.parametrize("ending", [SystemExit(0), KeyboardInterrupt(), asyncio.CancelledError()])
async def test_failure_replaces_an_ending_that_would_hide_it(cluster, ending):
    with pytest.raises(RecordsFailedError) as raised:
        await leave(cluster, ending)

    assert raised.value.__context__ is ending


async def test_record_of_a_cancelled_wait_is_still_reported(cluster):
    async with Producer(cluster.bootstrap) as producer:
        await producer.partitions_for("web")
        waiting = asyncio.create_task(producer.send_and_wait("web", BAD))
        await until(lambda: producer.statistics().batches_unsettled or waiting.done())
        waiting.cancel()
        (outcome,) = await asyncio.gather(waiting, return_exceptions=True)
        if isinstance(outcome, asyncio.CancelledError):
            (outcome,) = await asyncio.gather(producer.flush(), return_exceptions=True)

    assert isinstance(outcome, OttlaError)


# --- Transactions ---------------------------------------------------------------------------


async def test_stop_raises_for_a_transaction_that_was_left_open(cluster, log):
    producer = Producer(cluster.bootstrap, transactional_id="t")
    await producer.start()
    await producer.begin_transaction()
    await producer.send_and_wait("web", b"a")
    await send(producer, b"b")

    with pytest.raises(RecordsFailedError, match=r"2 records.*commit_transaction") as raised:
        await producer.stop()
    assert isinstance(raised.value.__cause__, TransactionAbortedError)
    assert log.committed_values() == []


async def test_interruption_aborts_a_transaction_without_another_error(cluster):
    with pytest.raises(asyncio.CancelledError):
        await leave(cluster, asyncio.CancelledError(), transactional_id="t")


async def test_flush_in_a_failed_transaction_raises_the_error_that_retries_catch(cluster, log):
    async with Producer(cluster.bootstrap, transactional_id="t") as producer:
        await producer.begin_transaction()
        await send(producer, b"a", BAD)
        with pytest.raises(TransactionAbortableError):
            await producer.flush()
        await producer.abort_transaction()
        async with producer.transaction():
            await send(producer, b"b")
            await producer.flush()

    assert log.committed_values() == [b"b"]


# --- An invalid record fails alone ----------------------------------------------------------


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(40, quick=8))
async def test_valid_records_are_stored_once_in_order_at_their_offsets(cluster, log, seed):
    source = random.Random(seed)
    values = [BAD if source.random() < 0.1 else b"%d" % number for number in range(300)]
    log.max_message_bytes = source.choice([200, 10_000])
    acks = source.choice(["all", "all", 1])
    async with Producer(cluster.bootstrap, batch_size=400, acks=acks) as producer:
        handles = await send(producer, *values)
        with suppress(RecordsFailedError):
            await producer.flush()

    stored = log.values()
    assert stored == [value for value in values if value != BAD]
    for value, handle in zip(values, handles, strict=True):
        if value == BAD:
            assert type(handle.exception()) is InvalidRecordError
        else:
            assert stored[handle.result().offset] == value


async def test_valid_records_are_not_stored_twice_if_their_batch_is_already_in_the_log(
    cluster, log
):
    cluster.plan = iter([Fault.LOSE_ACK, Refusal(32, records=(1,))])
    async with Producer(cluster.bootstrap, retry_backoff_ms=1) as producer:
        await send(producer, b"a", b"b", b"c")
        with pytest.raises(RecordsFailedError):
            await producer.flush()

    assert log.values() == [b"a", b"b", b"c"]


@pytest.mark.extended
def test_ledger_counts_more_failed_batches_than_it_keeps():
    ledger, nothing = Ledger(), type(None)
    accumulator = Accumulator(
        ProducerSettings(), wake=nothing, settled=nothing, handle_type=RecordHandle, ledger=ledger
    )
    topic = accumulator.update_topic("web", partition_count=1, available=[0])
    for error in repeat(TransactionAbortedError("late"), FAILED_BATCHES_MAX + 5):
        handle = accumulator.append(topic, None, b"", headers=(), partition=0, timestamp_ms=1)
        accumulator.fail_batch(handle.batch, error)

    assert ledger.close().count == FAILED_BATCHES_MAX + 5
