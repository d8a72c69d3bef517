"""A broker retries an append unchanged, bounds its requests, and never denies a possible write."""

import asyncio
from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.api.gate import Gate
from ottla.cluster.api.keys import KeyAppend, KeyTopic
from ottla.cluster.api.publish import RecordToPublish
from ottla.cluster.serving.keys.routing import KeyRouter
from ottla.cluster.serving.keys.service import BrokerKeysService, KeysHost
from ottla.cluster.serving.subscribe.calls import AppendOutcome, KeyRecords
from ottla.cluster.serving.subscribe.peers import Peers
from ottla.common.record.batch import read_header
from ottla.common.record.compression import Codec
from ottla.common.record.records import Record
from ottla.common.runtime.response_memory import ResponseMemory
from ottla.model.errors import (
    BrokerNotAvailableError,
    ConcurrentTransactionsError,
    ConflictError,
    MessageTooLargeError,
    NotLeaderOrFollowerError,
    OutcomeUnknownError,
    OutOfOrderSequenceError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
    TopicAuthorizationError,
    TopicReplacedError,
)
from ottla.model.keys import ABSENT
from tests.cluster.no_quotas import NoQuotas
from tests.support.polling import until

TOPIC = KeyTopic("t")
LOST, WRITTEN = BrokerNotAvailableError("the link has ended"), AppendOutcome(7)
AT_9 = AppendOutcome(9, conflicting_key=b"k")
FOUND = KeyRecords((Record(7, 0, b"k", b"v" * 1_000, ()),))


class Broker:
    """Its topic's leader is another broker, which gives these replies, and repeats the last."""

    def __init__(self, *replies, bytes_max=1 << 30, quotas=None):
        self.replies, self.calls, self.gate, self.is_allowed = replies, [], Gate(), True
        partition = SimpleNamespace(leader=1, leader_epoch=0)
        topic = SimpleNamespace(name="t", topic_id=UUID(int=1), partitions=[partition])
        self.image = SimpleNamespace(
            cluster_id="first",
            topics={"t": topic},
            topic_names={topic.topic_id: "t"},
            partition=lambda _: partition,
        )
        host = KeysHost(
            catch_up=self,
            settings_of=lambda _: SimpleNamespace(has_key_index=True, codec=Codec.LZ4),
            access=self,
            quotas=quotas or NoQuotas(),
            gate=self.gate,
            wall_ms=self.now_ms,
            incarnation_id=b"1",
        )
        router = KeyRouter(0, self, Peers(self, None, lambda _: self, self), None)
        self.keys = BrokerKeysService(host, router, bytes_max=bytes_max)

    def now_ms(self):
        return len(self.calls)

    def check(self, *_):
        if not self.is_allowed:
            raise TopicAuthorizationError

    async def wait(self, _timeout_ms):
        """The metadata is always current."""

    async def call(self, call):
        reply = self.replies[min(len(self.calls), len(self.replies) - 1)]
        self.calls.append(call)
        if isinstance(reply, Exception):
            raise type(reply)(*reply.args)
        return await reply if asyncio.isfuture(reply) else reply

    def append(self, expected=3, topic=TOPIC):
        return self.keys.append(topic, KeyAppend([RecordToPublish(b"k", b"v")], {b"k": expected}))

    async def waiting(self):
        task = asyncio.create_task(self.keys.wait(TOPIC, {b"k": ABSENT}, 300_000))
        await until(lambda: self.calls)
        return task


async def test_retry_has_the_same_batch():
    broker = Broker(LOST, WRITTEN)

    assert (await broker.append()).first_offset == 7
    assert broker.calls[0].batch == broker.calls[1].batch


@pytest.mark.parametrize(
    ("expected", "replies", "error"),
    [
        (ABSENT, [AT_9], ConflictError),
        (ABSENT, [NotLeaderOrFollowerError(), AT_9], ConflictError),
        (ABSENT, [LOST, AT_9], OutcomeUnknownError),
        (ABSENT, [RequestTimedOutError(), NotLeaderOrFollowerError(), AT_9], OutcomeUnknownError),
        (3, [LOST, AT_9], ConflictError),
        (12, [LOST, AT_9], OutcomeUnknownError),
        (3, [MessageTooLargeError()], MessageTooLargeError),
        (3, [LOST, MessageTooLargeError()], OutcomeUnknownError),
        (3, [LOST, OutOfOrderSequenceError()], OutcomeUnknownError),
    ],
)
async def test_only_a_permanent_conflict_settles_a_lost_attempt(expected, replies, error):
    with pytest.raises(error):
        await Broker(*replies).append(expected)


@pytest.mark.parametrize(
    ("reply", "error"),
    [(LOST, OutcomeUnknownError), (ConcurrentTransactionsError("x7"), ConcurrentTransactionsError)],
)
async def test_timeout_reports_the_cause_and_whether_the_outcome_is_known(reply, error):
    with pytest.raises(error, match=str(reply)):
        await Broker(reply).append(topic=KeyTopic("t", timeout_ms=1))


async def test_concurrent_appends_have_different_publishers_which_are_reused():
    broker = Broker(reply := asyncio.Future())
    both = asyncio.gather(broker.append(), broker.append())
    await until(lambda: len(broker.calls) == 2)
    reply.set_result(WRITTEN)
    await both
    await broker.append()

    first, second, third = (read_header(call.batch, 0).producer_id for call in broker.calls)
    assert first != second
    assert third in (first, second)


async def test_offset_from_before_a_restore_of_the_cluster_is_rejected():
    broker = Broker(WRITTEN)
    before = KeyTopic("t", (await broker.append()).incarnation)
    broker.image.cluster_id = "restored"

    with pytest.raises(TopicReplacedError):
        await broker.append(7, before)


async def test_waits_that_fill_their_memory_block_no_append():
    broker = Broker(change := asyncio.Future(), WRITTEN, FOUND, bytes_max=4)
    waiting = await broker.waiting()

    with pytest.raises(ThrottlingQuotaExceededError, match="waits of topic 't'"):
        await broker.keys.wait(TOPIC, {b"k": ABSENT}, 0)
    await broker.append()
    change.set_result(FOUND)
    assert await waiting == await broker.keys.wait(TOPIC, {b"k": ABSENT}, 0)


async def test_wait_ends_when_the_broker_stops():
    broker = Broker(asyncio.Future())
    waiting = await broker.waiting()
    broker.gate.close()

    with pytest.raises(BrokerNotAvailableError):
        await waiting


async def test_wait_returns_no_record_after_its_right_is_revoked():
    broker = Broker(change := asyncio.Future())
    waiting = await broker.waiting()
    broker.is_allowed = False
    change.set_result(FOUND)

    with pytest.raises(TopicAuthorizationError):
        await waiting


async def test_response_that_does_not_fit_the_memory_is_read_again_when_it_does():
    broker, memory = Broker(FOUND), ResponseMemory(100_000)
    other, own = memory.reservation(), memory.reservation()
    other.add(100_000)
    reading = asyncio.create_task(broker.keys.get(KeyTopic("t", reservation=own), [b"k"]))
    await until(lambda: memory.ordinary.waiting)
    other.release()

    assert (await reading).states[0].record == FOUND.records[0]
    assert len(broker.calls) == 2
    assert memory.used_bytes == own.held_bytes > 1_000


class TimeQuota(NoQuotas):
    has_quotas, spent_us, waits = True, 0, 0

    def time_rate(self, *_):
        return self

    def spend(self, microseconds):
        self.spent_us += microseconds

    def wait_ms(self):
        self.waits += 1
        return 0


async def test_reads_and_appends_are_charged_for_their_time_and_wait_for_its_quota():
    broker = Broker(FOUND, WRITTEN, quotas=(quota := TimeQuota()))

    await broker.keys.get(TOPIC, [b"k"])
    read_us = quota.spent_us
    await broker.append()

    assert 0 < read_us < quota.spent_us
    assert quota.waits == 2


async def test_late_read_responds_without_the_partitions_that_have_not_replied():
    loop = asyncio.get_running_loop()
    slow, slower = loop.create_future(), loop.create_future()
    broker = Broker(slow, slower)
    broker.image.topics["t"].partitions *= 2
    loop.call_later(0.09, slow.set_result, FOUND)

    found = await broker.keys.get(KeyTopic("t", timeout_ms=100), [b"k", b"a", b"b", b"c", b"d"])

    assert ([each.key for each in found.states], len(broker.calls)) == ([b"k"], 2)
