"""No batch overtakes one that was rejected, and a producer that was forgotten can continue."""

import random
import tracemalloc

import pytest

from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.cluster.serving.services.rejected_batches import AWAITED_MS, RejectedBatches
from ottla.cluster.serving.services.throttled_records import ThrottledProduceService
from ottla.common.runtime.memory import memory_budget
from ottla.model.errors import (
    ConcurrentTransactionsError,
    MessageTooLargeError,
    NotEnoughReplicasError,
    NotLeaderOrFollowerError,
    OttlaError,
    OutOfOrderSequenceError,
    StorageError,
    ThrottlingQuotaExceededError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import SEQUENCE_MAX
from ottla.model.replacing import replace
from tests.cluster.serving.services.test_produce_edges import service_of
from tests.cluster.world import ME, OTHER, to_append
from tests.storage.test_producer_state import batch as header
from tests.support.batches import batch

TRANSIENT = [
    ConcurrentTransactionsError,
    NotEnoughReplicasError,
    NotLeaderOrFollowerError,
    StorageError,
    ThrottlingQuotaExceededError,
    UnknownTopicOrPartitionError,
]
WEB = TopicPartition("web", 0)


def numbered(sequence, *, epoch=0, partition=0):
    return "web", partition, batch(producer_id=7, producer_epoch=epoch, sequence=sequence)


async def send(service, sequence, *, refusal=None, acks=-1, **fields):
    """Return the offset of one batch, or the type of its error."""
    (part,) = to_append(numbered(sequence, **fields))
    part = replace(part, refusal=refusal and refusal("for a test"))
    (result,) = await (await service.prepare_and_begin([part], acks=acks, timeout_ms=0)).wait()
    return type(result) if isinstance(result, OttlaError) else result.base_offset


async def send_all(service, *sequences):
    return [await send(service, sequence & SEQUENCE_MAX) for sequence in sequences]


def expire_producers(world):
    states = world.partition().log.producer_states
    assert states.expire(world.clock.wall_ms() + states.expiration_ms) == 1


@pytest.mark.parametrize("first", [0, 40, SEQUENCE_MAX])
@pytest.mark.parametrize("error", TRANSIENT)
async def test_later_batches_wait_for_the_retry_of_a_rejected_one(world, error, first):
    await send(world.produce, first, refusal=error)

    results = await send_all(world.produce, first + 1, first + 2, first + 1, first, first + 1)

    assert results == [error, error, error, 0, 1]


async def test_batch_does_not_overtake_one_that_another_broker_has_rejected(world):
    results = await send_all(world.produce, 1, 2, 0, 1, 2)

    assert results == [NotEnoughReplicasError, NotEnoughReplicasError, 0, 1, 2]


async def test_batch_does_not_overtake_one_that_came_before_the_leadership(world):
    await world.change_partition("web", 0, leader=OTHER, replicas=(ME, OTHER))
    await send(world.produce, 0)
    await world.change_partition("web", 0, leader=ME, replicas=(ME,))

    assert await send_all(world.produce, 1, 1, 0) == [NotLeaderOrFollowerError] * 2 + [0]


async def test_expired_producer_continues_with_its_first_retry(world):
    await send(world.produce, 0)
    expire_producers(world)

    results = await send_all(world.produce, 1, 2, 1, 2)

    assert results == [NotEnoughReplicasError, NotEnoughReplicasError, 1, 2]


async def test_batch_does_not_overtake_one_that_was_rejected_before_its_producer_expired(world):
    await send(world.produce, 0)
    await send(world.produce, 1, refusal=StorageError)
    expire_producers(world)

    assert await send_all(world.produce, 2, 1, 2) == [StorageError, 1, 2]


async def test_permanently_rejected_batch_is_not_awaited(world):
    await send(world.produce, 0, refusal=StorageError)
    await send(world.produce, 0, refusal=MessageTooLargeError)

    assert await send_all(world.produce, 1, 1) == [NotEnoughReplicasError, 0]


async def test_producer_that_gives_up_a_batch_continues_in_a_new_epoch(world):
    await send(world.produce, 40, refusal=StorageError)

    assert await send(world.produce, 0, epoch=1) == 0


async def test_producer_that_retries_only_a_later_batch_continues_after_a_while(world):
    await send(world.produce, 0, refusal=StorageError)
    await send(world.produce, 1)
    world.clock.passed_ms += AWAITED_MS

    assert await send_all(world.produce, 1, 1) == [StorageError, 0]


async def test_late_batches_of_one_attempt_do_not_end_the_wait(world):
    await send(world.produce, 0, refusal=StorageError)
    world.clock.passed_ms += AWAITED_MS

    assert await send_all(world.produce, 1, 2, 0) == [StorageError, StorageError, 0]


async def test_gap_stays_masked_when_an_old_connection_repeats_an_earlier_batch(world):
    await send(world.produce, 0)
    for sequence in (0, 1):
        await send(world.produce, sequence, refusal=NotLeaderOrFollowerError)

    assert await send_all(world.produce, 0, 2) == [0, NotLeaderOrFollowerError]


async def test_real_gap_is_reported_to_a_producer_that_has_given_up_a_batch(world):
    await send(world.produce, 0)
    await send(world.produce, 1, refusal=StorageError)
    world.clock.passed_ms += AWAITED_MS

    assert await send_all(world.produce, 2, 2) == [StorageError, OutOfOrderSequenceError]


async def test_client_without_rights_cannot_end_the_wait_of_another(world):
    await send(world.produce, 40)
    await send(world.produce, 40, refusal=TopicAuthorizationError)

    assert await send(world.produce, 40) == 0


async def test_producer_without_acknowledgements_begins_anywhere(world):
    assert await send(world.produce, 40, acks=0) == 0


async def test_batch_does_not_overtake_a_request_that_could_not_wait_for_its_commit(world):
    service = service_of(world, commits=CommitWaiters(world.clock, waiters_max=1))
    with pytest.raises(ThrottlingQuotaExceededError):
        service.begin_produce(
            to_append(numbered(0), numbered(0, partition=1)), acks=1, timeout_ms=0
        )

    assert await send_all(service, 1, 1) == [ThrottlingQuotaExceededError] * 2


class FullOnce:
    """A quota that rejects one request."""

    has_quotas = True
    is_full = True

    def time_rate(self, *_):
        return None

    def producer_rate(self, *_):
        return self

    async def wait_turn(self, _sizes):
        was_full, self.is_full = self.is_full, False
        if was_full:
            raise ThrottlingQuotaExceededError("too many wait")


async def test_batch_does_not_overtake_a_grpc_request_that_its_quota_has_rejected(world):
    service = ThrottledProduceService(world.produce, FullOnce())
    with pytest.raises(ThrottlingQuotaExceededError):
        await send(service, 0)

    assert await send_all(service, 1, 1, 0) == [ThrottlingQuotaExceededError] * 2 + [0]


@pytest.mark.parametrize("seed", range(200))
def test_order_holds_whatever_brokers_reject_and_forget(seed):
    """A producer resends all its batches, to either of two brokers that other producers flood."""
    draw = random.Random(seed)
    brokers, now_ms = [RejectedBatches(2), RejectedBatches(2)], 0
    first = next_sequence = draw.choice((0, 40))
    is_known = False
    while next_sequence < first + 10:
        broker = draw.choice(brokers)
        for sequence in range(next_sequence, next_sequence + 5):
            now_ms += draw.choice((0, 0, AWAITED_MS))
            is_known &= draw.random() < 0.7
            for other in range(draw.choice((0, 0, 0, 2))):
                broker.rejected(WEB, header(0, producer=other), StorageError(), now_ms)
            try:
                if draw.random() < 0.3:
                    raise StorageError
                if not is_known:
                    broker.check_first(WEB, header(sequence))
                elif sequence != next_sequence:
                    raise OutOfOrderSequenceError
            except OttlaError as error:
                broker.rejected(WEB, header(sequence), error, now_ms)
                continue
            assert sequence == next_sequence
            broker.appended(WEB, header(sequence))
            next_sequence, is_known = sequence + 1, True


@pytest.mark.extended
def test_rejections_stay_within_their_share_of_the_memory():
    budget = replace(memory_budget(), limit_bytes=32 << 20)
    rejected, error = RejectedBatches(budget.rejected_batches), StorageError()
    tracemalloc.start()
    try:
        for number in range(1_000, 1_000 + 3 * budget.rejected_batches):
            partition = TopicPartition(str(number).ljust(3_000, "x"), number)
            first = header(number, producer=number << 30, epoch=number)
            rejected.rejected(partition, first, error, number << 30)
        used_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert len(rejected.awaited) == budget.rejected_batches
    assert used_bytes < budget.limit_bytes // 32
