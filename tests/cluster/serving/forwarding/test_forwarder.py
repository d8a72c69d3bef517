"""The forwarder keeps each partition's order through retries, gathers batches, and is bounded."""

import asyncio
from uuid import UUID

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.serving.forwarding.forwarder import BrokerForwarder
from ottla.common.runtime.system_clock import SystemClock
from ottla.model.errors import (
    BrokerNotAvailableError,
    CorruptMessageError,
    MessageTooLargeError,
    NotEnoughReplicasError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.image import ClusterImage, PartitionImage, TopicImage
from tests.support.batches import batch as raw_batch

WEB = [TopicPartition("web", number) for number in range(20)]
APPENDED = PartitionAppended(0, 1, -1, 0)


def image(leader=1, epoch=0, topic_id=1):
    part = PartitionImage(
        replicas=(1, 2),
        in_sync_replicas=(1, 2),
        eligible_leader_replicas=(),
        leader=leader,
        leader_epoch=epoch,
        partition_epoch=epoch,
    )
    topic = TopicImage(topic_id=UUID(int=topic_id), name="web", partitions=(part,) * 20, configs={})
    return ClusterImage(cluster_id="c", topics={"web": topic})


def batch(value=b"v", **producer):
    return raw_batch(value, timestamp_ms=1, **producer)


class Leader:
    """Responds to each run when the test says so."""

    def __init__(self):
        self.runs = asyncio.Queue()

    async def append(self, run):
        responded = asyncio.get_running_loop().create_future()
        self.runs.put_nowait((run, responded.set_result))
        return await responded


class Setup:
    def __init__(self):
        self.metadata = MetadataCache(image())
        self.leaders = {1: Leader(), 2: Leader()}
        self.forwarder = BrokerForwarder(
            self.metadata,
            leader_at=self.leaders.__getitem__,
            clock=SystemClock(),
            producer_id=7,
            bytes_max=800_000,
        )
        self.running = asyncio.create_task(self.forwarder.run())
        self.futures = []

    def append(self, content, partition=WEB[0], timeout_ms=60_000, **options):
        future = self.forwarder.append(partition, content, timeout_ms=timeout_ms, **options)
        self.futures.append(future)
        return future

    async def next_run(self, leader=1):
        return await self.leaders[leader].runs.get()


@pytest.fixture
async def setup():
    made = Setup()
    await asyncio.sleep(0)
    yield made
    made.running.cancel()
    await asyncio.gather(made.running, *made.futures, return_exceptions=True)


async def test_batches_queued_during_a_run_are_sent_together_in_order(setup):
    setup.append(batch())
    _, respond = await setup.next_run()
    later = [batch(b"%d" % number) for number in range(50)]
    futures = [setup.append(each) for each in later]
    respond([APPENDED])
    run, respond = await setup.next_run()
    respond([PartitionAppended(n, n + 1, -1, 0) for n in range(50)])
    assert run.batches == later
    assert [each.base_offset for each in await asyncio.gather(*futures)] == list(range(50))


async def test_batch_that_may_use_the_disk_reserve_does_not_wait_behind_others(setup):
    setup.append(batch(b"published"))
    published, _ = await setup.next_run()

    setup.append(batch(b"due"), uses_reserve=True)
    due, _ = await setup.next_run()

    assert (published.uses_reserve, due.uses_reserve) == (False, True)
    assert due.batches == [batch(b"due")]


async def test_a_transient_failure_is_retried_before_later_batches(setup):
    first, second, third = batch(b"1"), batch(b"2"), batch(b"3")
    setup.append(first), setup.append(second)
    _, respond = await setup.next_run()
    setup.append(third)
    respond([APPENDED, NotEnoughReplicasError("few")])
    retried, respond = await setup.next_run()
    respond([APPENDED])
    later, _ = await setup.next_run()
    assert (retried.batches, later.batches) == ([second], [third])


@pytest.mark.parametrize("error", [MessageTooLargeError, CorruptMessageError])
async def test_a_rejected_batch_fails_alone(setup, error):
    rejected, accepted = setup.append(batch()), setup.append(batch())
    _, respond = await setup.next_run()
    respond([error("no"), APPENDED])
    assert await accepted == APPENDED
    assert isinstance(rejected.exception(), error)


async def test_a_run_goes_to_the_new_leader_without_waiting_for_the_old_one(setup):
    committed = setup.append(batch())
    await setup.next_run()
    setup.metadata.publish(image(leader=2, epoch=1))
    run, respond = await setup.next_run(2)
    respond([APPENDED])
    assert (run.leader_epoch, await committed) == (1, APPENDED)


async def test_a_run_has_no_more_batches_of_a_producer_than_a_retry_can_repeat(setup):
    for sequence in range(7):
        setup.append(batch(producer_id=9, producer_epoch=0, sequence=sequence))
    run, _ = await setup.next_run()
    assert len(run.batches) == 5


async def iterations():
    for _ in range(10):
        await asyncio.sleep(0)


async def test_no_partition_waits_for_the_retry_of_another(setup):
    setup.append(batch())
    _, respond = await setup.next_run()
    respond([NotEnoughReplicasError("few")])
    await setup.next_run()

    setup.append(batch(), WEB[1])
    await iterations()

    assert setup.leaders[1].runs.qsize() == 1


async def test_a_batch_that_waits_for_a_busy_leader_goes_to_the_new_one(setup):
    setup.append(batch())
    await setup.next_run()
    setup.append(batch(), WEB[1])

    setup.metadata.publish(image(leader=2, epoch=1))
    await iterations()

    assert [setup.leaders[leader].runs.qsize() for leader in (1, 2)] == [0, 2]


async def test_a_stalled_partition_does_not_block_another(setup):
    setup.append(batch())
    await setup.next_run()
    committed = setup.append(batch(), WEB[1])
    _, respond = await setup.next_run()
    respond([APPENDED])
    assert await committed == APPENDED


async def test_the_timeout_says_why_the_last_attempt_failed(setup):
    setup.metadata.publish(image(leader=NO_BROKER))
    committed = setup.append(batch(), timeout_ms=30)
    with pytest.raises(RequestTimedOutError, match="no leader"):
        await committed


async def test_a_cancelled_batch_is_not_sent(setup):
    setup.append(batch(b"1")), setup.append(batch(b"2")).cancel(), setup.append(batch(b"3"))
    run, _ = await setup.next_run()
    assert run.batches == [batch(b"1"), batch(b"3")]


async def test_a_new_topic_of_the_same_name_does_not_get_queued_batches(setup):
    committed = setup.append(batch())
    await setup.next_run()
    setup.metadata.publish(image(topic_id=2))
    for future in (committed, setup.append(batch(), topic_id=UUID(int=1))):
        with pytest.raises(UnknownTopicOrPartitionError):
            await future


async def test_stalled_partitions_leave_memory_for_an_idle_one(setup):
    large = batch(bytes(20_000))
    futures = [setup.append(large, partition) for partition in WEB[:10] for _ in range(10)]
    assert isinstance(futures[9].exception(), ThrottlingQuotaExceededError)
    assert setup.forwarder.queued_bytes <= 800_000
    assert not setup.append(large, WEB[10]).done()


async def test_memory_is_released_after_the_commit(setup):
    committed = setup.append(batch())
    _, respond = await setup.next_run()
    respond([APPENDED])
    await committed
    assert setup.forwarder.queued_bytes == 0


async def test_queued_and_later_batches_fail_when_the_broker_stops(setup):
    queued = setup.append(batch())
    setup.running.cancel()
    with pytest.raises(BrokerNotAvailableError):
        await queued
    with pytest.raises(BrokerNotAvailableError):
        await setup.append(batch())
