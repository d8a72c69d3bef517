"""Dead letters are resent once or discarded, whatever interrupts, repeats or overlaps a run."""

import asyncio
import os
from uuid import uuid4

import pytest

from ottla.client import (
    Admin,
    ConfigChange,
    ConfigResource,
    Consumer,
    NewTopic,
    Producer,
    TopicPartition,
)
from ottla.client.admin.dead_letters import LETTERS_PER_TRANSACTION_MAX
from ottla.model import dead_letters as names
from ottla.model.erasure_requests import OffsetRange
from ottla.model.errors import InvalidRequestError
from ottla.testing.sandbox_queue import OttlaQueue
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.slow]


class Queue:
    """A queue whose dead letters the test writes itself, as a broker would."""

    def __init__(self, broker, admin):
        self.broker, self.admin = broker, admin
        self.name = f"jobs-{uuid4().hex[:8]}"
        self.letters = f"dlq.{self.name}"

    async def fail(self, *values, first_offset=0, topic=None, group=None, via="shop"):
        async with Producer(self.broker.direct_grpc, max_request_size=5_000_000) as producer:
            for offset, value in enumerate(values, first_offset):
                headers = {
                    **({"via": via} if via else {}),
                    names.TOPIC: topic or self.name,
                    names.PARTITION: "0",
                    names.OFFSET: str(offset),
                    names.GROUP: group or self.name,
                }
                await producer.send(self.letters, value, headers=headers)

    async def records(self):
        partition, found = TopicPartition(self.name, 0), []
        async with Consumer(
            self.name,
            bootstrap_servers=self.broker.direct_grpc,
            auto_offset_reset="earliest",
            isolation_level="read_committed",
        ) as consumer:
            end = (await consumer.end_offsets([partition]))[partition]
            while await consumer.position(partition) < end:
                found += (await consumer.getmany(timeout_ms=20)).get(partition, ())
        return found

    async def values(self):
        return [record.value for record in await self.records()]

    async def pending(self):
        return [letter.id for letter in await self.admin.dead_letters(self.name)]

    async def resend(self, ids=None):
        return await self.admin.resend_dead_letters(self.name, ids)


@pytest.fixture
async def queue(ottla_shared_broker):
    async with Admin(ottla_shared_broker.grpc) as admin:
        queue = Queue(ottla_shared_broker, admin)
        await admin.create_queue(queue.name, partitions=1)
        yield queue


async def test_resent_record_has_only_its_own_headers(queue):
    await queue.fail(b"a")
    await queue.resend()

    assert [each.headers for each in await queue.records()] == [(("via", b"shop"),)]


async def test_chosen_and_discarded_letters_are_not_sent_by_later_runs(queue):
    await queue.fail(b"a", b"b", b"c", b"d")
    await queue.resend(["1"])
    await queue.admin.discard_dead_letters(queue.name, ["3"])
    assert await queue.pending() == ["0", "2"]

    counts = [(await queue.resend(ids)).count for ids in (["1"], None, None)]

    assert (counts, await queue.values()) == ([0, 2, 0], [b"b", b"a", b"c"])


async def test_erased_letters_are_neither_counted_nor_discarded(queue):
    await queue.fail(*[b"v"] * 300)
    gaps = [OffsetRange(partition=0, start_offset=at, end_offset=at + 1) for at in (7, 299)]
    for gap in gaps:
        await queue.admin.erase([queue.letters], offsets=[gap])

    async def is_erased():
        return len(await queue.admin.dead_letters(queue.name, ["7", "8", "299"])) == 1

    await until(is_erased)

    assert (await queue.admin.describe_queue(queue.name)).dead_letter_ids == ["0-6", "8-298"]
    assert (await queue.admin.discard_dead_letters(queue.name)).count == 298
    assert (await queue.admin.describe_queue(queue.name)).dead == 0


async def test_unknown_id_changes_nothing(queue):
    await queue.fail(b"a")

    with pytest.raises(InvalidRequestError, match="has no dead letter 7"):
        await queue.resend(["0", "7"])
    assert await queue.pending() == ["0"]


async def test_interrupted_run_is_completed_without_duplicates(queue):
    values = [b"%d" % number for number in range(3 * LETTERS_PER_TRANSACTION_MAX)]
    await queue.fail(*values)
    async with asyncio.timeout(45):  # Unlike pytest's timeout, it shows where the test waits.
        run = asyncio.create_task(queue.resend())
        await until(lambda: queue.broker.requests("EndTxn"), lambda: f"no commit by {run}")
        run.cancel()
        await asyncio.wait([run])

        assert (await queue.resend()).count > 0
        assert await queue.values() == values


async def test_concurrent_runs_send_each_letter_once(queue):
    await queue.fail(b"a", b"b")

    results = await asyncio.gather(*(queue.resend() for _ in range(3)))

    assert sum(each.count for each in results) == 2
    assert await queue.values() == [b"a", b"b"]


async def test_concurrent_runs_on_different_letters_all_succeed(queue):
    values = [b"%d" % number for number in range(8)]
    await queue.fail(*values)

    results = await asyncio.gather(*(queue.resend([each.decode()]) for each in values))

    assert [each.count for each in results] == [1] * len(values)
    assert sorted(await queue.values()) == values


async def test_letter_that_a_broker_wrote_twice_is_sent_once(queue):
    await queue.fail(b"a")
    await queue.fail(b"a")
    await queue.resend()

    assert (await queue.values(), await queue.pending()) == ([b"a"], [])


async def test_letter_that_its_topic_rejects_does_not_hold_back_the_others(queue):
    await queue.fail(b"a", os.urandom(1_500_000), b"c")

    done = await queue.resend()

    assert (list(done.skipped), await queue.pending()) == (["1"], ["1"])
    assert await queue.values() == [b"a", b"c"]


async def test_letter_is_not_sent_to_a_topic_that_the_group_does_not_read(queue, ottla_topic):
    await queue.fail(b"a", topic=ottla_topic)

    assert "does not read it" in (await queue.resend()).skipped["0"]


async def test_letter_without_a_copy_is_resent_from_the_original(queue):
    async with Producer(queue.broker.grpc) as producer:
        for value in (b"gone", b"there"):
            await producer.send_and_wait(queue.name, value)
    await queue.admin.delete_records({TopicPartition(queue.name, 0): 1})
    await queue.fail(None, None, via=None)

    assert list((await queue.resend()).skipped) == ["0"]
    assert await queue.values() == [b"there", b"there"]


@pytest.mark.parametrize("is_recreated", [False, True])
async def test_letter_without_a_copy_is_not_resent_from_a_later_topic(queue, is_recreated):
    def work(value):
        raise ValueError(value)

    no_copies = ConfigChange(names.COPY_SETTING, "false")
    once = ConfigChange("share.delivery.count.limit", "1")
    await queue.admin.alter_configs({ConfigResource.group(queue.name): [no_copies, once]})
    jobs = OttlaQueue(queue.name, grpc=queue.broker.grpc, direct_grpc=queue.broker.direct_grpc)
    await asyncio.to_thread(jobs.send, b"failed")
    await asyncio.to_thread(jobs.run, work)
    if is_recreated:
        await queue.admin.delete_topics([queue.name])
        await queue.admin.create_topics([NewTopic(queue.name, partitions=1)])
        await asyncio.to_thread(jobs.send, b"other")
        await asyncio.to_thread(jobs.run, bytes)

    resolution = await queue.resend()

    assert ["was deleted" in why for why in resolution.skipped.values()] == [True] * is_recreated
    assert await queue.values() == ([b"other"] if is_recreated else [b"failed", b"failed"])


async def test_letters_of_other_groups_in_a_shared_topic_are_left_alone(queue):
    other = Queue(queue.broker, queue.admin)
    await queue.admin.create_queue(
        other.name, configs={"errors.deadletterqueue.topic.name": "dlq.shared"}
    )
    change = ConfigChange("errors.deadletterqueue.topic.name", "dlq.shared")
    await queue.admin.alter_configs({ConfigResource.group(queue.name): [change]})
    queue.letters = other.letters = "dlq.shared"
    await queue.fail(b"mine")
    await other.fail(b"theirs")

    await queue.admin.discard_dead_letters(queue.name)

    assert [(await queue.admin.describe_queue(each.name)).dead for each in (queue, other)] == [0, 1]


async def test_resolved_offsets_do_not_apply_to_a_recreated_topic(queue):
    await queue.fail(b"old")
    await queue.admin.discard_dead_letters(queue.name)
    await queue.admin.delete_topics([queue.letters])
    await queue.admin.create_queue(queue.name)
    await queue.fail(b"new")

    assert await queue.pending() == ["0"]
