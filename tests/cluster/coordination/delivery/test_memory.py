"""Share sessions and unfinished records are bounded for the whole broker."""

import pytest

from ottla.cluster.api.share import AcquireLimits, PartitionToShare
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.coordination.delivery.session import UNREADABLE_RESERVE
from ottla.model.errors import ShareSessionLimitReachedError
from ottla.model.ids import TopicPartition
from ottla.model.jobs import DeliveryState
from ottla.model.replacing import replace
from ottla.model.share_delivery import AcknowledgeType
from tests.cluster.coordination.delivery.sharing import JOBS
from tests.cluster.coordination.delivery.test_sessions import jobs


async def test_partition_beyond_the_bound_of_all_sessions_fails_until_one_closes(sharing):
    sharing.waiters.reads.stream_partitions_max = 1
    await sharing.send(jobs(1))
    first, second = sharing.member(), sharing.member(name="second")

    assert isinstance(second.session._errors[JOBS], ShareSessionLimitReachedError)
    first.session.close()
    second.session.close()

    assert await sharing.member(name="third").take() == [(0, 1, 1)]


def missing(count):
    return [PartitionToShare(TopicPartition("missing", number)) for number in range(count)]


async def test_unreadable_partitions_of_all_sessions_are_bounded_until_one_closes(sharing):
    sharing.waiters.reads.stream_partitions_max = 2
    first, second = sharing.member().session, sharing.member(name="second").session
    first.update(missing(UNREADABLE_RESERVE - 1))
    first.count_inactive(1)

    with pytest.raises(ShareSessionLimitReachedError, match="stop unused consumers"):
        second.update(missing(1))
    with pytest.raises(ShareSessionLimitReachedError, match="stop unused consumers"):
        second.count_inactive(1)
    first.close()

    assert sharing.waiters.reads.stream_partitions == 1


async def test_unreadable_partition_counts_once_until_it_is_reported_or_removed(sharing):
    session, reads = sharing.member().session, sharing.waiters.reads
    session.update(missing(3))
    session.update(missing(3), [TopicPartition("missing", 0)])
    assert reads.stream_partitions == 3

    await session.acquire(AcquireLimits(max_wait_ms=0, max_records=1, max_bytes=1))

    assert reads.stream_partitions == 1


async def test_new_records_wait_while_unfinished_ones_exceed_their_budget(sharing):
    context = replace(sharing.delivery.context, unfinished_bytes_max=1)
    sharing.delivery = BrokerDeliveryService(context, sharing.gate)
    await sharing.send(jobs(1))
    member = sharing.member()
    await member.take()
    await member.acknowledge(0, 1, AcknowledgeType.RELEASE, retry_after_ms=10)

    sharing.delivery.sweep()
    await sharing.send(jobs(1))
    waiting = await member.wait()
    sharing.clock.passed_ms += 10

    assert await waiting == [(0, 1, 2)]
    await member.acknowledge(0, 1, AcknowledgeType.ACCEPT)
    assert await member.take() == [(1, 2, 1)]


async def test_retries_keep_no_tracebacks_while_those_exceed_the_budget(sharing):
    context = replace(sharing.delivery.context, unfinished_bytes_max=1_500)
    sharing.delivery = BrokerDeliveryService(context, sharing.gate)
    await sharing.send(jobs(2))
    member = sharing.member()
    await member.take()
    failure = {"retry_after_ms": 10, "reason": "down", "traceback": "line\n" * 200}

    for offset in (0, 1):
        await member.acknowledge(offset, offset + 1, AcknowledgeType.RELEASE, **failure)
        sharing.delivery.sweep()

    (partition,) = sharing.delivery.partitions()
    machine = partition.state.machine
    first, second = machine.ranges(DeliveryState.RETRYING, 0, 2, wall_ahead_ms=0)
    assert (first.last_error.count("line"), second.last_error) == (200, "down")
    machine.cancel([0, 1])
    assert machine.cause_bytes == 0
