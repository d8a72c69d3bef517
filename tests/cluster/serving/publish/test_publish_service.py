"""The publish service shares batches, keeps order through failures, and bounds what it takes."""

import asyncio
from typing import NamedTuple
from uuid import uuid4

import pytest

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.publish import Publication, RecordToPublish
from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.cluster.serving.access.service import BrokerAccessService
from ottla.cluster.serving.forwarding.forwarder import BrokerForwarder
from ottla.cluster.serving.publish.service import (
    FIRST_SLICE_UNITS,
    SLICE_UNITS,
    BrokerPublishService,
)
from ottla.cluster.serving.publish.stream import STREAM_BYTES_MAX
from ottla.cluster.serving.publish.targets import Targets
from ottla.cluster.serving.services.client_rates import QuotaWindows
from ottla.cluster.serving.services.quotas import BrokerQuotasService
from ottla.common.record.batch import RecordBatch
from ottla.common.record.key_hash import partition_for_key
from ottla.common.record.reader import iterate_records
from ottla.common.runtime.scheduler import SLICE_S, Scheduler
from ottla.common.runtime.system_clock import SystemClock
from ottla.model.errors import (
    InvalidRecordError,
    InvalidRequestError,
    InvalidTimestampError,
    InvalidTopicError,
    MessageTooLargeError,
    NotEnoughReplicasError,
    OperationNotAttemptedError,
    OutOfOrderSequenceError,
    RequestTimedOutError,
)
from ottla.model.image import ClusterImage, PartitionImage, QuotaEntity, TopicImage
from ottla.model.limits import MIB
from tests.cluster.world import ManualClock
from tests.support.polling import until

NOW_MS = 1_700_000_000_000


class Sent(NamedTuple):
    partition: int
    batch: RecordBatch
    future: asyncio.Future

    @property
    def values(self):
        return [record.value for record in iterate_records(self.batch)]

    def commit(self, offset=0):
        self.future.set_result(PartitionAppended(offset, offset + len(self.values), -1, 0))

    def reject(self, error):
        self.future.set_result(error)


class HeldLeader(list):
    """Keeps each batch until the test gives it a result."""

    async def append(self, run):
        create_future = asyncio.get_running_loop().create_future
        partition = run.topic_partition.partition
        sent = [Sent(partition, RecordBatch.at(each), create_future()) for each in run.batches]
        self.extend(sent)
        return [await each.future for each in sent]


def topic(name, leaders, **configs):
    partitions = tuple(
        PartitionImage(
            replicas=(0,),
            in_sync_replicas=(0,),
            eligible_leader_replicas=(),
            leader=leader,
            leader_epoch=0,
            partition_epoch=0,
        )
        for leader in leaders
    )
    configs = {key.replace("_", "."): value for key, value in configs.items()}
    return TopicImage(topic_id=uuid4(), name=name, partitions=partitions, configs=configs)


TOPICS = [
    topic("one", [0]),
    topic("three", [1, 2, 3]),
    topic("offline", [-1, -1, 0, -1]),
    topic("table", [0], cleanup_policy="compact"),
    topic("indexed", [0, 0], key_index="true"),
    topic("small", [0], max_message_bytes="1000"),
]


def new_service(*, bytes_max=256 * MIB, wall_ms=NOW_MS, machine_ahead_ms=0, **quotas):
    metadata = MetadataCache(
        ClusterImage(
            cluster_id="c",
            topics={each.name: each for each in TOPICS},
            client_quotas={QuotaEntity("ANONYMOUS"): quotas} if quotas else {},
        )
    )

    def settings_of(configs, _):
        return PartitionSettings.of(configs, broker_configs={}, producer_id_expiration_ms=1)

    sent, clock = HeldLeader(), ManualClock()
    clock.wall_set_by_ms, clock.machine_ahead_ms = wall_ms - clock.wall_ms(), machine_ahead_ms
    forwarder = BrokerForwarder(
        metadata, leader_at=lambda _: sent, clock=SystemClock(), producer_id=2**62, bytes_max=0
    )
    sent.forwarding = asyncio.create_task(forwarder.run())
    service = BrokerPublishService(
        Targets(metadata, BrokerAccessService(None, metadata, None), None, settings_of),
        forwarder,
        BrokerQuotasService(
            metadata, windows=QuotaWindows(samples=1, size_ms=1_000), clock=SystemClock()
        ),
        clock=clock,
        bytes_max=bytes_max,
    )
    return service, sent


def of(*values, to="one", **fields):
    return Publication(to, [RecordToPublish(value=value) for value in values], **fields)


async def settled():
    for _ in range(80):
        await asyncio.sleep(0)


async def open_stream(service):
    await settled()  # The forwarder starts.
    return service.open_stream()


async def begin(service, *publications):
    tasks = [asyncio.create_task(service.publish(each)) for each in publications]
    await settled()
    return tasks


async def test_concurrent_requests_share_a_batch_and_get_their_own_offsets():
    service, sent = new_service()
    first, second = await begin(service, of(b"a", b"b"), of(b"c"))
    assert not first.done()

    sent[0].commit(7)

    assert (await first).positions == [(0, 7), (0, 8)]
    assert (await second).positions == [(0, 9)]
    assert service.memory.used_bytes == 0


async def test_requests_that_arrive_during_a_commit_share_the_next_batch():
    service, sent = new_service()
    for _ in range(10):
        await begin(service, of(b"x"))

    sent[0].commit()
    await until(lambda: len(sent) == 2)

    assert [len(each.values) for each in sent] == [1, 9]


async def test_retry_repeats_a_shared_batch_unchanged():
    service, sent = new_service()
    await begin(service, of(b"a"), of(b"b"))
    await begin(service, of(b"later"))

    sent[0].reject(NotEnoughReplicasError("few"))
    await until(lambda: len(sent) == 2)

    assert sent[1].batch.view == sent[0].batch.view


async def test_timeout_names_the_partition_that_has_no_leader():
    service, _ = new_service()
    await settled()  # The forwarder starts.

    with pytest.raises(RequestTimedOutError, match=r"offline-1 .* no leader"):
        await service.publish(of(b"a", to="offline", partition=1, timeout_ms=100))


async def test_positions_are_in_the_order_of_the_request():
    service, sent = new_service()
    keys = [b"%d" % number for number in range(9)]
    (task,) = await begin(service, Publication("three", [RecordToPublish(k, k) for k in keys]))
    for each in sent:
        each.commit()
    stored = {each.partition: each.values for each in sent}

    positions = (await task).positions

    assert [partition for partition, _ in positions] == [partition_for_key(k, 3) for k in keys]
    assert [stored[partition][offset] for partition, offset in positions] == keys


@pytest.mark.parametrize("wall_ms", range(0, 60, 10))
async def test_records_without_a_key_avoid_partitions_without_a_leader(wall_ms):
    service, sent = new_service(wall_ms=wall_ms)
    (task,) = await begin(service, of(b"a", to="offline"))
    task.cancel()

    assert [each.partition for each in sent] == [2]


async def test_request_larger_than_a_batch_is_divided_in_order():
    service, sent = new_service()
    values = [bytes([number]) * 400 for number in range(5)]
    (task,) = await begin(service, of(*values, to="small"))
    for number in range(3):
        sent[number].commit(2 * number)
        await settled()

    assert [value for each in sent for value in each.values] == values
    assert (await task).positions == [(0, offset) for offset in range(5)]


GOOD = RecordToPublish(b"k", b"v")


@pytest.mark.parametrize(
    ("publication", "error", "text"),
    [
        (of(), InvalidRequestError, "no records"),
        (Publication("one", [GOOD] * 10_001), InvalidRequestError, "more than 10000"),
        (of(b"a", sequence=1), InvalidRequestError, "without publisher"),
        (of(b"a", publisher="p"), InvalidRequestError, "sequence is 0"),
        (of(b"a", publisher="p", sequence=2**46), InvalidRequestError, "sequence is"),
        (of(b"a", publisher="p" * 256, sequence=1), InvalidRequestError, "256 bytes"),
        (of(b"a", timeout_ms=-1), InvalidRequestError, "timeout_ms"),
        (of(b"a", partition=-1), InvalidRequestError, "negative"),
        (of(b"a", to="__consumer_offsets"), InvalidTopicError, "internal"),
        (of(b"a", to="a b"), InvalidTopicError, "a b"),
        (of(b"a", bytes(1_000), to="small"), MessageTooLargeError, "max.message.bytes"),
        (of(bytes(1_000), to="small", publisher="p", sequence=1), MessageTooLargeError, "max"),
        (Publication("table", [*[GOOD] * 20, RecordToPublish()]), InvalidRecordError, "record 20"),
        (Publication("indexed", [GOOD, RecordToPublish()]), InvalidRecordError, "1: .* no key"),
        (Publication("one", [RecordToPublish(timestamp_ms=2**60)]), InvalidTimestampError, "allow"),
        (Publication("one", [RecordToPublish(timestamp_ms=-2)]), InvalidTimestampError, "-2"),
        (
            Publication("one", [RecordToPublish(headers=[("h", None)] * 1_001)]),
            InvalidRecordError,
            "headers",
        ),
    ],
)
async def test_invalid_request_is_rejected_before_anything_is_sent(publication, error, text):
    service, sent = new_service()

    with pytest.raises(error, match=text):
        await service.publish(publication)

    await settled()
    assert (sent, service.memory.used_bytes) == ([], 0)


async def test_rejected_shared_batch_fails_only_the_request_that_caused_it():
    service, sent = new_service()
    bad, good = await begin(service, of(b"bad"), of(b"good"))
    for number in range(2):
        sent[number].reject(InvalidRecordError("bad"))
        await settled()
    sent[2].commit()

    assert [each.values for each in sent] == [[b"bad", b"good"], [b"bad"], [b"good"]]
    assert isinstance(bad.exception(), InvalidRecordError)
    assert (await good).positions == [(0, 0)]


async def test_shared_batch_that_was_appended_before_its_rejection_is_not_appended_again():
    service, sent = new_service()
    tasks = await begin(service, of(b"a"), of(b"b"))
    sent[0].reject(MessageTooLargeError("for the next leader"))
    await settled()
    sent[1].reject(OutOfOrderSequenceError("the number is taken"))
    await settled()

    assert [each.batch.header.base_sequence for each in sent] == [1, 1]
    assert [type(task.exception()) for task in tasks] == [RequestTimedOutError] * 2


async def test_request_that_expires_in_the_queue_is_never_sent():
    service, sent = new_service()
    (first,) = await begin(service, of(b"a"))

    with pytest.raises(RequestTimedOutError):
        await service.publish(of(b"b", timeout_ms=1))
    sent[0].commit()
    await first
    await settled()

    assert (len(sent), service.memory.used_bytes) == (1, 0)


async def test_failed_request_withdraws_the_later_ones_of_its_stream_only():
    service, sent = new_service()
    stream = await open_stream(service)
    first = await stream.submit(of(b"first"))
    await settled()
    later = await stream.submit(of(b"later"))
    (other,) = await begin(service, of(b"other"))

    sent[0].reject(InvalidRecordError("bad"))
    await settled()
    sent[1].commit()

    assert sent[1].values == [b"other"]
    assert isinstance(first.exception(), InvalidRecordError)
    assert isinstance(later.exception(), OperationNotAttemptedError)
    await other


async def test_stream_accepts_nothing_after_a_failure_between_other_requests():
    service, sent = new_service()
    stream = await open_stream(service)
    for partition in range(3):
        await stream.submit(of(b"a", to="three", partition=partition))
    await settled()
    sent[2].commit()
    await settled()
    sent[1].reject(InvalidRecordError("bad"))
    await settled()

    with pytest.raises(OperationNotAttemptedError):
        await stream.submit(of(b"b", to="three", partition=1))
    stream.close()


async def test_stream_accepts_nothing_after_a_request_that_could_not_be_queued():
    service, _ = new_service()
    stream = service.open_stream()
    await stream.submit(of(b"before the forwarder has started"))
    await settled()

    with pytest.raises(OperationNotAttemptedError):
        await stream.submit(of(b"b"))


async def test_numbered_request_is_not_sent_after_an_earlier_one_failed():
    service, sent = new_service()
    stream = await open_stream(service)
    await stream.submit(of(b"a", publisher="p", sequence=1))
    second = asyncio.create_task(stream.submit(of(b"b", publisher="p", sequence=2)))
    await settled()

    sent[0].reject(InvalidRecordError("bad"))

    with pytest.raises(OperationNotAttemptedError):
        await second
    assert len(sent) == 1


async def test_numbered_request_makes_the_same_batch_at_any_broker_for_the_same_user():
    batches = []
    for user, wall_ms in (("ann", 0), ("ann", 990), ("ben", 0)):
        CALLER.set(Caller(f"User:{user}", f"host {wall_ms}"))
        service, sent = new_service(wall_ms=wall_ms)
        (task,) = await begin(service, of(b"a", to="three", publisher="p", sequence=2**40 + 5))
        task.cancel()
        header = sent[0].batch.header
        batches.append((sent[0].partition, header.producer_id, header.base_sequence))

    assert batches[0] == batches[1] != batches[2]


async def test_stream_waits_while_too_much_is_unacknowledged():
    service, sent = new_service()
    stream, record = await open_stream(service), bytes(STREAM_BYTES_MAX // 4)
    await stream.submit(of(*[record] * 4))
    waiting = asyncio.create_task(stream.submit(of(b"a")))
    for number in range(4):
        await settled()
        assert not waiting.done()
        sent[number].commit()

    await waiting
    stream.close()


async def test_topic_that_has_used_its_memory_waits_without_blocking_others():
    service, sent = new_service(bytes_max=100_000)
    tasks = await begin(service, of(bytes(20_000)))
    tasks += await begin(service, of(b"waits"), of(b"other", to="three"))
    await until(lambda: len(sent) == 2)

    with pytest.raises(RequestTimedOutError, match="nothing was published"):
        await service.publish(of(b"a", timeout_ms=1))
    assert sent[1].values == [b"other"]
    sent[0].commit()
    await until(lambda: len(sent) == 3)
    assert sent[2].values == [b"waits"]
    for task in tasks:
        task.cancel()


async def test_large_requests_together_decode_a_bounded_number_of_records_per_iteration():
    service, _ = new_service()
    decoded = [0]
    Scheduler(asyncio.get_running_loop(), lambda: sum(decoded) * SLICE_S / SLICE_UNITS)

    def records():
        for _ in range(1_000):
            decoded[-1] += 1
            yield GOOD

    tasks = [asyncio.create_task(service.publish(Publication("one", records()))) for _ in range(8)]
    while sum(decoded) < 8_000:
        decoded.append(0)
        await asyncio.sleep(0)
    for task in tasks:
        task.cancel()

    assert max(decoded) <= 2 * SLICE_UNITS + 8 * FIRST_SLICE_UNITS


@pytest.mark.parametrize("quota", [{"producer_byte_rate": 100}, {"request_percentage": 0.0001}])
async def test_records_wait_for_the_quota_before_they_are_appended(quota):
    service, sent = new_service(**quota)
    (task,) = await begin(service, of(bytes(10_000)))

    await settled()

    assert not sent
    assert not task.done()
    task.cancel()


async def test_record_stamped_by_a_machine_that_has_just_woken_up_is_accepted():
    ahead_ms = 36_000_000
    service, sent = new_service(machine_ahead_ms=ahead_ms)
    record = RecordToPublish(value=b"a", timestamp_ms=NOW_MS + ahead_ms)

    (task,) = await begin(service, Publication("one", [record]))
    sent[0].commit(7)

    assert (await task).positions == [(0, 7)]


@pytest.mark.parametrize("age_days", range(10))
async def test_old_record_is_accepted_although_the_machines_clock_is_behind(age_days):
    service, sent = new_service(machine_ahead_ms=-8 * 86_400_000)
    record = RecordToPublish(value=b"a", timestamp_ms=NOW_MS - age_days * 86_400_000)

    (task,) = await begin(service, Publication("one", [record]))
    sent[0].commit(7)

    assert (await task).positions == [(0, 7)]
