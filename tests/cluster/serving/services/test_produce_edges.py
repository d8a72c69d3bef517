"""Produce at its limits, with required schema ids, and with records that an intake appends."""

import asyncio
from types import SimpleNamespace

import pytest

from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.coordination.scheduling.intake import Accepted
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.cluster.serving.services.produce import (
    PRODUCE_TIMEOUT_DEFAULT_MS,
    BrokerProduceService,
)
from ottla.common.schemas.codec.framing import prefix_of
from ottla.common.schemas.required_ids import UnknownSchemaIdError
from ottla.model.errors import (
    InvalidRecordError,
    NotEnoughReplicasAfterAppendError,
    NotLeaderOrFollowerError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import PRODUCE_TIMEOUT_MAX_MS
from ottla.model.publishers import PUBLISHER_ID_MIN
from ottla.model.replacing import replace
from ottla.model.topic_names import SCHEDULED_RECORDS
from tests.cluster.world import ME, OTHER, error_of, to_append
from tests.support.batches import batch


def service_of(world, **options):
    options = {"commits": world.waiters.commits, "clock": world.clock, **options}
    return BrokerProduceService(world.replicas, **options)


async def produce(service, *parts):
    return await (await service.prepare_and_begin(to_append(*parts), acks=0, timeout_ms=0)).wait()


async def test_only_brokers_use_the_ids_of_publishers_and_learn_of_their_repeats(world):
    client, broker = service_of(world), service_of(world, accepts_publishers=True)
    ours, theirs = (
        ("web", 0, batch(producer_id=PUBLISHER_ID_MIN - n, producer_epoch=0, sequence=0))
        for n in (0, 1)
    )

    assert error_of(*await produce(client, ours)) is InvalidRecordError
    results = [
        await produce(*each)
        for each in ((broker, ours), (broker, ours), (client, theirs), (client, theirs))
    ]

    assert [each for (each,) in results] == [
        PartitionAppended(offset, offset + 1, -1, 0, is_repeat)
        for offset, is_repeat in ((0, False), (0, True), (1, False), (1, False))
    ]


async def test_request_that_could_not_wait_appends_nothing_unless_it_needs_no_acknowledgement(
    world,
):
    service = service_of(world, commits=CommitWaiters(world.clock, waiters_max=1))
    both = to_append(("web", 0, batch()), ("web", 1, batch()))

    with pytest.raises(ThrottlingQuotaExceededError):
        service.begin_produce(both, acks=1, timeout_ms=PRODUCE_TIMEOUT_MAX_MS)
    service.begin_produce(both, acks=0, timeout_ms=PRODUCE_TIMEOUT_MAX_MS)

    assert world.log_end() == 1


@pytest.mark.parametrize(
    ("shrinks", "error"),
    [(False, RequestTimedOutError), (True, NotEnoughReplicasAfterAppendError)],
)
async def test_default_timeout_says_whether_too_few_replicas_are_left(world, shrinks, error):
    await world.change_partition("web", 0, replicas=(ME, OTHER), in_sync_replicas=(ME, OTHER))
    await world.alter_topic("web", min_insync_replicas="2")
    pending, done = world.begin(("web", 0, batch()), timeout_ms=0), []
    pending.when_done(lambda: done.append(pending.results()))
    if shrinks:
        await world.change_partition("web", 0, in_sync_replicas=(ME,))

    for passed_ms in (PRODUCE_TIMEOUT_DEFAULT_MS - 1, 1):
        assert pending.results() is None
        world.clock.passed_ms += passed_ms
        world.waiters.commits.expire_due()
    await asyncio.sleep(0)

    assert [error_of(*each) for each in done] == [error]


@pytest.mark.parametrize(
    ("outcome", "expected"),
    [
        ("registered", PartitionAppended),
        ("unknown", UnknownSchemaIdError),
        ("no controller", RequestTimedOutError),
    ],
)
async def test_unknown_schema_id_is_checked_again_with_the_latest_metadata(
    world, outcome, expected
):
    async def wait(_timeout_ms):
        if outcome == "no controller":
            raise RequestTimedOutError
        if outcome == "registered":
            users = SimpleNamespace(get=lambda _: {"web-value"})
            catch_up.image = replace(world.image, registry=SimpleNamespace(users=users))

    await world.alter_topic("web", schema_id_required="value")
    catch_up = SimpleNamespace(image=world.image, wait=wait)
    parts = ("web", 1, batch(b"plain")), ("web", 0, batch(prefix_of(1))), ("none", 0, batch())

    results = await produce(service_of(world, catch_up=catch_up), *parts)

    assert list(map(type, results)) == [InvalidRecordError, expected, UnknownTopicOrPartitionError]


@pytest.mark.parametrize(
    ("outcome", "expected"),
    [
        ("accepted", PartitionAppended),
        ("deposed", NotLeaderOrFollowerError),
        ("rejected", InvalidRecordError),
    ],
)
async def test_intake_appends_scheduled_records_once_and_no_others(world, outcome, expected):
    await world.create_topic(SCHEDULED_RECORDS)
    hosted, taken = world.partition(SCHEDULED_RECORDS), []

    async def accept(part, **_):
        taken.append(part.topic_partition)
        if outcome == "rejected":
            raise InvalidRecordError("no")
        return Accepted(
            PartitionAppended(5, 6, -1, 0), hosted.leader if outcome == "accepted" else None
        )

    parts = (SCHEDULED_RECORDS, 0, batch()), (SCHEDULED_RECORDS, 1, batch()), ("web", 0, batch())
    results = await produce(service_of(world, intake=SimpleNamespace(accept=accept)), *parts)

    assert list(map(type, results)) == [expected, UnknownTopicOrPartitionError, PartitionAppended]
    assert (taken, hosted.log.log_end_offset) == ([(SCHEDULED_RECORDS, 0)], 0)


async def test_producers_of_a_missing_partition_are_its_error(world):
    found = world.produce.describe_producers([TopicPartition("web", 0), TopicPartition("web", 9)])

    assert (list(found[0]), error_of(found[1])) == ([], UnknownTopicOrPartitionError)
