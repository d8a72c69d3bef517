"""What a producer sends in a transaction counts together or not at all, whatever fails."""

import asyncio
import re
from itertools import repeat
from typing import Any

import pytest

from ottla.client.consumer.consumer import Consumer
from ottla.client.consumer.record import ConsumerRecord
from ottla.client.errors import RecordsFailedError, TransactionAbortedError
from ottla.client.producer.producer import Producer
from ottla.coordinator.transactions.requests import EndTransaction
from ottla.model.errors import (
    CoordinatorNotAvailableError,
    InvalidConfigError,
    InvalidRecordError,
    InvalidRequestError,
    InvalidTransactionStateError,
    MessageTooLargeError,
    ProducerFencedError,
    RequestTimedOutError,
    TransactionAbortableError,
    UnknownMemberIdError,
)
from ottla.model.ids import TopicPartition
from tests.client.fake_broker import FakeCluster, Fault, LateError, Refusal
from tests.support.polling import until

WEB = TopicPartition("web", 0)


def committed(cluster: FakeCluster, topic: str = "web") -> list[bytes | None]:
    return [value for each in cluster.topics[topic] for value in each.committed_values()]


def producer_of(cluster: FakeCluster, **options: object) -> Producer:
    return Producer(cluster.bootstrap, transactional_id="bank", **options)


async def send_and_fail(producer: Producer, value: bytes) -> None:
    async with producer.transaction():
        await producer.send_and_wait("web", value)
        raise ZeroDivisionError


# --- Commit and abort -----------------------------------------------------------------------


async def test_records_count_once_the_transaction_is_committed(trio: FakeCluster) -> None:
    async with producer_of(trio) as producer:
        async with producer.transaction():
            for partition in range(3):
                await producer.send_and_wait("web", b"%d" % partition, partition=partition)
            assert committed(trio) == []

        assert committed(trio) == [b"0", b"1", b"2"]


async def test_commit_waits_for_records_sent_without_waiting(cluster: FakeCluster) -> None:
    async with producer_of(cluster, linger_ms=10_000) as producer, producer.transaction():
        await producer.send("web", b"x")

    assert committed(cluster) == [b"x"]


async def test_exception_aborts_the_transaction(cluster: FakeCluster) -> None:
    async with producer_of(cluster) as producer:
        with pytest.raises(ZeroDivisionError):
            await send_and_fail(producer, b"never")
        async with producer.transaction():
            await producer.send("web", b"after")

    assert cluster.topics["web"][0].values() == [b"never", b"after"]
    assert committed(cluster) == [b"after"]


async def test_records_that_were_not_sent_when_the_transaction_was_aborted_never_are(
    cluster: FakeCluster,
) -> None:
    async with producer_of(cluster, linger_ms=10_000) as producer:
        await producer.begin_transaction()
        handle = await producer.send("web", b"never")
        await producer.abort_transaction()

        with pytest.raises(TransactionAbortedError):
            await handle
    assert cluster.topics["web"][0].values() == []


async def test_answers_for_an_aborted_transaction_do_not_touch_the_next(
    cluster: FakeCluster,
) -> None:
    async with producer_of(cluster) as producer:
        cluster.acks_flow.clear()
        await producer.begin_transaction()
        handle = await producer.send("web", b"never")
        await until(lambda: cluster.topics["web"][0].values() == [b"never"])
        await producer.abort_transaction()
        assert isinstance(handle.exception(), TransactionAbortedError)

        async with producer.transaction():
            await producer.send("web", b"after")
            cluster.acks_flow.set()

    assert committed(cluster) == [b"after"]


async def test_each_transaction_has_an_epoch_of_its_own(cluster: FakeCluster) -> None:
    async with producer_of(cluster) as producer:
        for number in range(3):
            async with producer.transaction():
                await producer.send_and_wait("web", b"%d a" % number)
                await producer.send_and_wait("web", b"%d b" % number)

    headers = [each.header for each in cluster.topics["web"][0].batches]
    data = [each for each in headers if not each.is_control]
    assert all(each.is_transactional for each in data)
    assert [each.producer_epoch for each in data] == [0, 0, 1, 1, 2, 2]
    assert [each.base_sequence for each in data] == [0, 1, 0, 1, 0, 1]


async def test_transaction_in_which_nothing_is_sent_is_nothing_to_the_brokers(
    cluster: FakeCluster,
) -> None:
    async with producer_of(cluster) as producer:
        async with producer.transaction():
            pass
        await producer.begin_transaction()
        await producer.abort_transaction()

    assert not [each for each in cluster.transactions.requested if isinstance(each, EndTransaction)]


async def test_transaction_that_is_open_when_the_producer_stops_is_aborted(
    cluster: FakeCluster,
) -> None:
    async with producer_of(cluster) as producer:
        await producer.begin_transaction()
        await producer.send_and_wait("web", b"never")
        with pytest.raises(RecordsFailedError):
            await producer.stop()

    assert cluster.topics["web"][0].open_transactions == {}
    assert committed(cluster) == []


async def test_batches_that_are_too_large_are_halved_in_a_transaction_too(
    cluster: FakeCluster,
) -> None:
    cluster.topics["web"][0].max_message_bytes = 1_000
    values = [b"%d" % number * 100 for number in range(8)]
    async with producer_of(cluster) as producer, producer.transaction():
        for value in values:
            await producer.send("web", value)

    assert committed(cluster) == values


# --- What an application does wrong ---------------------------------------------------------


async def test_record_outside_of_a_transaction_is_refused(cluster: FakeCluster) -> None:
    async with producer_of(cluster) as producer:
        with pytest.raises(InvalidTransactionStateError, match="begin_transaction"):
            await producer.send("web", b"x")
        async with producer.transaction():
            await producer.send("web", b"in")
        with pytest.raises(InvalidTransactionStateError):
            producer.send_nowait("web", b"x")

    assert cluster.topics["web"][0].values() == [b"in"]


async def test_transaction_is_begun_once_and_ended_once(cluster: FakeCluster) -> None:
    async with producer_of(cluster) as producer:
        with pytest.raises(InvalidTransactionStateError, match="begin one"):
            await producer.commit_transaction()
        with pytest.raises(InvalidTransactionStateError):
            await producer.abort_transaction()
        await producer.begin_transaction()
        with pytest.raises(InvalidTransactionStateError, match="is open"):
            await producer.begin_transaction()


async def test_producer_without_transactional_id_says_what_is_missing(
    cluster: FakeCluster,
) -> None:
    async with Producer(cluster.bootstrap) as producer:
        with pytest.raises(InvalidRequestError, match="transactional_id"):
            await producer.begin_transaction()


@pytest.mark.parametrize("options", [{"acks": 1}, {"enable_idempotence": False}])
def test_transactions_need_every_record_to_arrive_once(options: dict[str, object]) -> None:
    with pytest.raises(InvalidConfigError, match="transactional_id needs"):
        Producer(transactional_id="bank", **options)


# --- Failures -------------------------------------------------------------------------------


@pytest.mark.extended
@pytest.mark.parametrize(
    "fault", [Fault.LOSE_ACK, Fault.LOSE_REQUEST, Refusal(6), LateError(7), Refusal(51)]
)
async def test_failures_that_pass_are_nothing_to_a_transaction(
    cluster: FakeCluster, fault: Fault | Refusal | LateError
) -> None:
    cluster.plan = iter([fault, None, fault])
    async with producer_of(cluster, retry_backoff_ms=1) as producer:
        for number in range(3):
            async with producer.transaction():
                await producer.send("web", b"%d" % number)

    assert committed(cluster) == [b"0", b"1", b"2"]


async def test_transaction_with_a_record_that_failed_is_aborted_and_may_be_tried_again(
    cluster: FakeCluster,
) -> None:
    cluster.plan = iter([None, Refusal(MessageTooLargeError.code)])

    async def send_two(producer: Producer) -> None:
        async with producer.transaction():
            await producer.send_and_wait("web", b"first")
            await producer.send("web", b"second")

    async with producer_of(cluster) as producer:
        with pytest.raises(TransactionAbortableError, match="MESSAGE_TOO_LARGE"):
            await send_two(producer)
        async with producer.transaction():
            await producer.send("web", b"again")

    assert committed(cluster) == [b"again"]


async def test_half_of_a_batch_that_failed_fails_the_transaction(cluster: FakeCluster) -> None:
    too_large, invalid = Refusal(MessageTooLargeError.code), Refusal(InvalidRecordError.code)
    cluster.plan = iter([too_large, invalid])
    async with producer_of(cluster) as producer, asyncio.timeout(30):
        await producer.begin_transaction()
        for number in range(4):
            await producer.send("web", b"%d" % number)
        with pytest.raises(TransactionAbortableError, match="INVALID_RECORD"):
            await producer.commit_transaction()
        await producer.abort_transaction()

    assert committed(cluster) == []


async def test_nothing_more_is_taken_into_a_transaction_that_has_failed(
    cluster: FakeCluster,
) -> None:
    cluster.plan = iter([Refusal(MessageTooLargeError.code)])
    async with producer_of(cluster) as producer:
        await producer.begin_transaction()
        with pytest.raises(MessageTooLargeError):
            await producer.send_and_wait("web", b"first")
        with pytest.raises(TransactionAbortableError):
            await producer.send("web", b"second")
        with pytest.raises(TransactionAbortableError):
            await producer.commit_transaction()
        await producer.abort_transaction()


@pytest.mark.extended
async def test_later_producer_with_the_same_id_fences_the_earlier(cluster: FakeCluster) -> None:
    async with producer_of(cluster) as earlier:
        await earlier.begin_transaction()
        await earlier.send_and_wait("web", b"never")
        async with producer_of(cluster) as later:
            with pytest.raises(ProducerFencedError):
                await earlier.commit_transaction()
            with pytest.raises(ProducerFencedError):
                await earlier.send("web", b"never")
            async with later.transaction():
                await later.send("web", b"later")

    assert committed(cluster) == [b"later"]


async def test_fenced_producer_learns_when_it_sends(cluster: FakeCluster) -> None:
    async with producer_of(cluster) as earlier, producer_of(cluster):
        with pytest.raises(ProducerFencedError):
            async with earlier.transaction():
                await earlier.send("web", b"never")

    assert committed(cluster) == []


async def test_transaction_that_is_open_for_too_long_is_aborted(cluster: FakeCluster) -> None:
    async with producer_of(cluster, transaction_timeout_ms=5_000) as producer:
        await producer.begin_transaction()
        await producer.send_and_wait("web", b"never")
        cluster.transactions.pass_time(6_000)

        assert cluster.topics["web"][0].open_transactions == {}
        with pytest.raises(TransactionAbortableError, match="5000 ms"):
            await producer.commit_transaction()
        await producer.abort_transaction()
        async with producer.transaction():
            await producer.send("web", b"next")

    assert committed(cluster) == [b"next"]


@pytest.mark.extended
async def test_commit_whose_answer_is_lost_is_asked_for_again(trio: FakeCluster) -> None:
    async with producer_of(trio) as producer:
        await producer.begin_transaction()
        await producer.send_and_wait("web", b"x", partition=0)
        trio.transactions.loses_answers = 1
        committing = asyncio.create_task(producer.commit_transaction())
        await until(lambda: not trio.transactions.loses_answers)
        trio.transactions.break_connections()
        await committing
        async with producer.transaction():
            await producer.send("web", b"y", partition=0)

    assert committed(trio) == [b"x", b"y"]


@pytest.mark.extended
async def test_producer_follows_its_coordinator(trio: FakeCluster) -> None:
    async with producer_of(trio) as producer:
        for coordinator in (2, 3, 1):
            trio.transactions.coordinator = coordinator
            async with producer.transaction():
                await producer.send("web", b"x", partition=0)

    assert committed(trio) == [b"x"] * 3


async def test_commit_without_an_answer_may_be_asked_for_again_and_not_be_aborted(
    cluster: FakeCluster,
) -> None:
    async def send(producer: Producer) -> None:
        async with producer.transaction():
            await producer.send_and_wait("web", b"x")
            cluster.transactions.plan = repeat(CoordinatorNotAvailableError("nobody"))

    async with producer_of(cluster, max_block_ms=1_000, retry_backoff_ms=10) as producer:
        with pytest.raises(RequestTimedOutError, match="commit_transaction"):
            await send(producer)
        with pytest.raises(InvalidTransactionStateError, match="may be committed"):
            await producer.abort_transaction()
        with pytest.raises(InvalidTransactionStateError, match="is unknown"):
            await producer.begin_transaction()
        cluster.transactions.plan = iter(())

        await producer.commit_transaction()

    assert committed(cluster) == [b"x"]


async def test_abort_without_an_answer_is_made_up_for_when_the_next_begins(
    cluster: FakeCluster,
) -> None:
    async with producer_of(cluster, max_block_ms=1_000, retry_backoff_ms=10) as producer:
        await producer.begin_transaction()
        await producer.send_and_wait("web", b"never")
        cluster.transactions.plan = repeat(CoordinatorNotAvailableError("nobody"))
        with pytest.raises(RequestTimedOutError):
            await producer.abort_transaction()
        cluster.transactions.plan = iter(())

        async with producer.transaction():
            await producer.send("web", b"after")

    assert committed(cluster) == [b"after"]


async def test_cancelled_transaction_is_aborted(cluster: FakeCluster) -> None:
    sent = asyncio.Event()

    async def work(producer: Producer) -> None:
        async with producer.transaction():
            await producer.send_and_wait("web", b"never")
            sent.set()
            await asyncio.Event().wait()

    async with producer_of(cluster) as producer:
        task = asyncio.create_task(work(producer))
        await sent.wait()
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task

        assert cluster.topics["web"][0].open_transactions == {}
    assert committed(cluster) == []


# --- Offsets of groups ----------------------------------------------------------------------


@pytest.mark.extended
async def test_offsets_are_committed_with_the_transaction(cluster: FakeCluster) -> None:
    reader = Consumer(bootstrap_servers=cluster.bootstrap, group_id="g", enable_auto_commit=False)
    async with producer_of(cluster) as producer, reader:
        async with producer.transaction():
            await producer.send_offsets_to_transaction({WEB: 3}, "g")
            assert cluster.groups.unstable
        assert (await reader.committed([WEB]))[WEB].offset == 3

        await producer.begin_transaction()
        await producer.send_offsets_to_transaction({WEB: 4}, "g")
        await producer.abort_transaction()
        assert (await reader.committed([WEB]))[WEB].offset == 3


@pytest.mark.parametrize(
    ("offsets", "group", "words"),
    [
        ([WEB], "g", "offsets are list; pass a dictionary"),
        ({"web": 3}, "g", "offsets are {'web': 3}; pass a dictionary"),
        ({WEB: 3}, "", "'' is not a group"),
        ({WEB: 3}, None, "None is not a group"),
    ],
)
async def test_what_is_no_offset_or_no_group_is_refused_at_once(
    cluster: FakeCluster, offsets: Any, group: Any, words: str
) -> None:
    async with producer_of(cluster) as producer, producer.transaction():
        with pytest.raises((TypeError, InvalidRequestError), match=re.escape(words)):
            await producer.send_offsets_to_transaction(offsets, group)


async def test_offsets_are_read_after_the_transaction_that_changes_them(
    cluster: FakeCluster,
) -> None:
    reader = Consumer(bootstrap_servers=cluster.bootstrap, group_id="g", enable_auto_commit=False)
    async with producer_of(cluster) as producer, reader:
        await producer.begin_transaction()
        await producer.send_offsets_to_transaction({WEB: 3}, "g")
        asking = asyncio.create_task(reader.committed([WEB]))
        await until(lambda: cluster.groups.requested)
        assert not asking.done()
        await producer.commit_transaction()

        assert (await asking)[WEB].offset == 3


@pytest.mark.extended
async def test_offsets_go_to_the_group_named_each_time(cluster: FakeCluster) -> None:
    async with producer_of(cluster) as producer:
        for group, offset in (("first", 1), ("second", 2), ("first", 3)):
            async with producer.transaction():
                await producer.send_offsets_to_transaction({WEB: offset}, group)

    for group, offset in (("first", 3), ("second", 2)):
        async with Consumer(bootstrap_servers=cluster.bootstrap, group_id=group) as reader:
            assert (await reader.committed([WEB]))[WEB].offset == offset


async def test_transaction_cannot_be_committed_after_sending_its_offsets_was_cancelled(
    cluster: FakeCluster,
) -> None:
    """The offsets may be missing, and the records would then be processed twice."""
    async with producer_of(cluster) as producer:
        await producer.begin_transaction()
        await producer.send_and_wait("web", b"never")
        cluster.groups.plan = repeat(CoordinatorNotAvailableError("not now"))
        sending = asyncio.create_task(producer.send_offsets_to_transaction({WEB: 3}, "g"))
        await asyncio.sleep(0)
        sending.cancel()
        await asyncio.wait([sending])

        with pytest.raises(TransactionAbortableError, match="interrupted"):
            await producer.commit_transaction()

    assert committed(cluster) == []


async def test_record_sent_while_the_transaction_is_being_committed_is_rejected(
    cluster: FakeCluster,
) -> None:
    async with producer_of(cluster) as producer:
        await producer.begin_transaction()
        cluster.acks_flow.clear()
        await producer.send("web", b"in time")
        committing = asyncio.create_task(producer.commit_transaction())
        await until(lambda: cluster.topics["web"][0].values() == [b"in time"])

        try:
            with pytest.raises(InvalidTransactionStateError, match="being committed"):
                await producer.send("web", b"too late")
        finally:
            cluster.acks_flow.set()
            await committing

    assert committed(cluster) == [b"in time"]


async def test_offsets_that_are_refused_leave_nothing_but_to_abort(cluster: FakeCluster) -> None:
    async with producer_of(cluster) as producer:
        cluster.groups.plan = iter([UnknownMemberIdError("who?")])
        await producer.begin_transaction()
        await producer.send("web", b"never")
        with pytest.raises(TransactionAbortableError, match="UNKNOWN_MEMBER_ID"):
            await producer.send_offsets_to_transaction({WEB: 3}, "g")
        with pytest.raises(TransactionAbortableError, match="UNKNOWN_MEMBER_ID"):
            await producer.commit_transaction()
        await producer.abort_transaction()
        async with producer.transaction():
            await producer.send("web", b"again")

    assert committed(cluster) == [b"again"]


@pytest.mark.extended
async def test_records_are_processed_once_though_every_other_transaction_fails(
    cluster: FakeCluster,
) -> None:
    cluster.create("upper")
    async with Producer(cluster.bootstrap) as source:
        for number in range(20):
            await source.send_and_wait("web", b"value %d" % number)

    consumer = Consumer(
        "web",
        bootstrap_servers=cluster.bootstrap,
        group_id="g",
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
    )
    attempts = 0

    async def process(records: list[ConsumerRecord]) -> None:
        async with producer.transaction():
            for record in records:
                await producer.send("upper", record.value.upper())
            await producer.send_offsets_to_transaction(
                consumer.positions(), consumer.group_metadata()
            )
            if attempts % 2:
                raise ConnectionError

    async with producer_of(cluster) as producer, consumer:
        while len(committed(cluster, "upper")) < 20:
            records = await consumer.getmany(timeout_ms=1_000, max_records=3)
            attempts += 1
            try:
                await process([each for some in records.values() for each in some])
            except ConnectionError:
                await consumer.seek_to_committed()

    assert committed(cluster, "upper") == [b"VALUE %d" % number for number in range(20)]
