"""Share sessions and unfinished records are bounded for the whole broker."""

from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.model.errors import ShareSessionLimitReachedError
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

    assert await sharing.member(name="third").take() == [(0, 1, 1)]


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
