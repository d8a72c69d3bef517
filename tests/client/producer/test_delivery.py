"""A batch and the handles of its records."""

import asyncio

import pytest

from ottla.client.producer.delivery import Appended, ProducerBatch, RecordHandle, wait_for_outcome
from ottla.common.record.builder import BatchBuilder
from ottla.model.ids import TopicPartition


async def test_settled_batch_is_not_waited_for() -> None:
    batch = ProducerBatch(
        TopicPartition("web", 0), BatchBuilder(), serial=0, created_ms=0, reserved_bytes=0
    )
    batch.complete(Appended(7, -1))

    with pytest.raises(StopIteration):  # it returns without suspending
        wait_for_outcome(RecordHandle(batch, 0, 5)).send(None)


async def test_task_that_stops_waiting_leaves_nothing_in_the_batch() -> None:
    batch = ProducerBatch(
        TopicPartition("web", 0), BatchBuilder(), serial=0, created_ms=0, reserved_bytes=0
    )
    waiting = asyncio.ensure_future(wait_for_outcome(RecordHandle(batch, 0, 5)))
    await asyncio.sleep(0)
    assert len(batch.waiters) == 1

    waiting.cancel()
    await asyncio.wait((waiting,))

    assert batch.waiters == []


async def test_repr_of_a_handle_shows_the_partition_and_the_outcome() -> None:
    batch = ProducerBatch(
        TopicPartition("web", 0), BatchBuilder(), serial=0, created_ms=0, reserved_bytes=0
    )
    handle = RecordHandle(batch, 2, 5)
    assert repr(handle).startswith("<RecordHandle 2 of <ProducerBatch 0 for web-0 ")

    batch.complete(Appended(7, -1))

    assert repr(Appended(7, -1)) in repr(handle)
