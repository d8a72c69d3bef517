"""Which error Produce gives a partition, and when a request of several partitions is complete."""

from types import SimpleNamespace

import pytest

from ottla.cluster.api.services import PartitionAppended, WritingTransaction
from ottla.cluster.coordination.scheduling.intake import Accepted
from ottla.model.errors import (
    InvalidRequestError,
    InvalidTopicError,
    InvalidTransactionStateError,
    PolicyViolationError,
    TransactionAbortableError,
)
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.model.topic_names import SCHEDULED_RECORDS
from tests.cluster.serving.services.test_produce_edges import produce, service_of
from tests.cluster.world import error_of, to_append
from tests.support.batches import batch

WEB = TopicPartition("web", 0)


def in_transaction(sent):
    (part,) = to_append(("web", 0, sent))
    return [replace(part, transaction=WritingTransaction("shop", adds_partitions=True))]


async def test_request_completes_inside_the_commit_of_its_last_partition(world):
    pending, done = world.begin(("web", 0, batch()), ("web", 1, batch())), []
    pending.when_done(lambda: done.append(pending.results()))

    world.waiters.commits.advance(WEB, 1)
    assert done == []
    world.waiters.commits.advance(TopicPartition("web", 1), 1)

    assert done == [[PartitionAppended(0, 1, -1, 0)] * 2]


async def test_request_with_the_same_partition_twice_is_rejected(world):
    with pytest.raises(InvalidRequestError, match="web-0 more than once"):
        world.begin(("web", 0, batch()), ("web", 0, batch()))
    with pytest.raises(InvalidRequestError, match="web-0 more than once"):
        world.produce.describe_producers([WEB, WEB])


async def test_topic_whose_restore_is_incomplete_rejects_records(world):
    await world.alter_topic("web", restore_incomplete="true")

    assert (error_of(await world.append()), world.log_end()) == (PolicyViolationError, 0)


async def test_scheduled_records_are_rejected_without_an_intake(world):
    assert error_of(await world.append(name=SCHEDULED_RECORDS)) is InvalidTopicError


async def test_broker_without_transactions_rejects_a_transactional_request_at_once(world):
    pending = world.produce.begin_produce(in_transaction(batch()), acks=1, timeout_ms=0)

    assert error_of(*pending.results()) is InvalidTransactionStateError


@pytest.mark.parametrize("policy", ["delete", "compact"])
async def test_error_of_the_transaction_coordinator_precedes_the_check_of_records(world, policy):
    async def verify(*_, **__):
        return [TransactionAbortableError("no")]

    await world.alter_topic("web", cleanup_policy=policy)
    service = service_of(world, verifier=SimpleNamespace(verify=verify))
    keyless = batch(producer_id=7, producer_epoch=0, sequence=0, transactional=True)

    pending = await service.prepare_and_begin(in_transaction(keyless), acks=1, timeout_ms=0)

    assert error_of(*pending.results()) is TransactionAbortableError


async def test_scheduled_records_are_appended_once_if_the_request_is_prepared_twice(world):
    await world.create_topic(SCHEDULED_RECORDS)
    taken = []

    async def accept(part, **_):
        taken.append(part)
        await world.alter_topic("web", compression_type="gzip")
        return Accepted(PartitionAppended(5, 6, -1, 0), world.partition(SCHEDULED_RECORDS).leader)

    service = service_of(world, intake=SimpleNamespace(accept=accept))
    results = await produce(service, (SCHEDULED_RECORDS, 0, batch()), ("web", 0, batch()))

    assert ([each.base_offset for each in results], len(taken)) == ([5, 0], 1)
