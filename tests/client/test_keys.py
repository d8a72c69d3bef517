"""Both ``Keys`` clients, and one that has only ``keys.proto``, work against two brokers."""

import asyncio
import itertools
import sys
from dataclasses import dataclass
from uuid import uuid4

import grpc
import pytest
import pytest_asyncio

from ottla.client import (
    ABSENT,
    Admin,
    ClientClosedError,
    ConfigChange,
    ConfigResource,
    ConflictError,
    DeserializationError,
    Keys,
    MessageTooLargeError,
    NewTopic,
    NoBrokersAvailableError,
    OutcomeUnknownError,
    Producer,
    TopicReplacedError,
    blocking,
)
from ottla.client.connections import Connections
from ottla.client.keys.session import KeysSession
from ottla.client.rpc import Status, StatusError
from ottla.common.runtime.broker_memory import BrokerMemory
from ottla.model.errors import (
    InvalidRequestError,
    PolicyViolationError,
    UnknownTopicOrPartitionError,
)
from ottla.testing.broker_process import free_port
from ottla.v1 import keys_pb2 as pb
from ottla.v1.keys_pb2_grpc import KeysStub
from tests.broker.grpc.running_broker import RunningBroker, refusal
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.asyncio(loop_scope="module")]

TOPIC, INDEXED = "orders", {"key.index": "true"}
_NUMBERS = itertools.count()


@dataclass(frozen=True)
class Order:
    id: int


@dataclass
class Cluster:
    brokers: list
    address: str
    admin: Admin

    async def create(self, name, configs=INDEXED, partitions=1):
        await self.admin.create_topics([NewTopic(name, partitions, 1, configs=configs)])


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def cluster():
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(2)]
    voters = f"0@{addresses[0]}"
    brokers = [
        RunningBroker(node__id=str(number), controller__quorum__voters=voters, grpc__listen=address)
        for number, address in enumerate(addresses)
    ]
    for each in brokers:
        each.memory = BrokerMemory()
    await asyncio.gather(*(each.start() for each in brokers))
    async with Admin(addresses[0]) as admin:
        cluster = Cluster(brokers, addresses[0], admin)
        await cluster.create(TOPIC, partitions=2)
        yield cluster
    for each in reversed(brokers):
        await each.end()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def keys(cluster):
    async with Keys(TOPIC, cluster.address) as keys:
        yield keys


@pytest.fixture
def key():
    return f"key-{next(_NUMBERS)}"


async def in_partition(keys, partition):
    while await keys.partition_for(key := f"key-{next(_NUMBERS)}") != partition:
        pass
    return key


def values(records):
    return [each and each.value for each in records]


@pytest.mark.extended
async def test_conflict_names_the_key_and_its_offset(keys, key):
    written = await keys.append(key, ["a", "b"], if_offset=ABSENT)

    with pytest.raises(ConflictError, match=f"'{key}' is at offset {written.offset}") as caught:
        await keys.put(key, "c", if_offset=written.first_offset)

    assert (caught.value.key, caught.value.offset) == (key, written.offset)


async def test_empty_key_and_value_differ_from_a_deletion(keys):
    written = await keys.put(b"", b"", headers={"a": "", "b": None})
    found = await keys.get(b"")
    await keys.delete(b"", if_offset=written.offset)

    assert (found.key, found.value, found.headers) == (b"", b"", (("a", b""), ("b", None)))
    assert await keys.get(b"") is None


async def test_one_of_many_concurrent_creations_wins(keys, key):
    puts = (keys.put(key, each, if_offset=ABSENT) for each in range(20))

    results = await asyncio.gather(*puts, return_exceptions=True)

    assert sum(isinstance(each, ConflictError) for each in results) == 19


async def test_get_many_returns_more_than_one_response_holds(cluster, keys, key):
    stored = {await in_partition(keys, each % 2): b"%d" % each * 600_000 for each in range(4)}
    await asyncio.gather(*itertools.starmap(keys.put, stored.items()))

    found = await keys.get_many([*stored, key, *stored])

    assert values(found) == [*stored.values(), None, *stored.values()]
    await until(lambda: not any(each.memory.responses.used_bytes for each in cluster.brokers))


async def test_history_crosses_pages_in_both_directions(keys, key):
    stored = [b"%d" % each for each in range(1_005)]
    written = await keys.append(key, stored)

    assert values(await keys.history(key, after=written.first_offset)) == stored[1:]
    assert values(await keys.history(key, newest_first=True, limit=1_002)) == stored[:2:-1]


async def test_wait_any_returns_the_earlier_changes_of_all_partitions(keys, key):
    both = [await in_partition(keys, each) for each in range(2)]
    for each in both:
        await keys.put(each, "done")

    assert list(await keys.wait_any([key, *both])) == both


@pytest.mark.parametrize("partition", range(2))
async def test_wait_any_ends_at_a_deletion_in_any_partition(keys, partition):
    both = [await in_partition(keys, each) for each in range(2)]
    after = {each: (await keys.put(each, "v")).offset for each in both}
    waiting = asyncio.create_task(keys.wait_any(after))
    with pytest.raises(TimeoutError, match="2 keys"):
        await keys.wait_any(after, timeout=0.01)

    await keys.delete(both[partition])

    assert await waiting == {both[partition]: None}


async def test_condition_on_another_key_guards_an_append(keys):
    lock, data = await in_partition(keys, 0), await in_partition(keys, 0)
    held = await keys.put(lock, "mine")
    await keys.append_many([(data, "1", {"h": "v"})], if_offsets={lock: held.offset, data: ABSENT})
    await keys.delete(lock)

    with pytest.raises(ConflictError, match="is absent"):
        await keys.append_many([(data, "2")], if_offsets={lock: held.offset})


async def test_keys_of_different_partitions_are_rejected(keys):
    records = [(await in_partition(keys, each), "v") for each in range(2)]

    with pytest.raises(InvalidRequestError, match=r"in partition 0 .* in partition 1"):
        await keys.append_many(records)


@pytest.mark.extended
async def test_typed_key_finds_the_record_of_a_producer(cluster):
    async with Producer(cluster.address) as producer:
        await producer.send_and_wait(TOPIC, Order(8), key={"id": 7})
    async with Keys(TOPIC, cluster.address, key_type=Order, value_type=Order) as keys:
        found = await keys.get(Order(7))
        async with Keys(TOPIC, cluster.address) as untyped:
            await untyped.put(Order(7), "text")
        with pytest.raises(DeserializationError, match="value_type"):
            await keys.get(Order(7))

    assert (found.key, found.value) == (Order(7), Order(8))


@pytest.mark.parametrize("types", [{"value_type": dict}, {"key_type": int}])
async def test_record_that_get_cannot_read_is_rejected(cluster, keys, key, types):
    async with Keys(TOPIC, cluster.address, **types) as typed:
        with pytest.raises(TypeError, match="was not written"):
            await typed.put(key, [1])

    assert await keys.get(key) is None


@pytest.mark.parametrize(
    ("mistake", "error", "text"),
    [
        (lambda keys: keys.append("k", "text"), TypeError, "use put"),
        (lambda keys: keys.append("k", {"a": 1}), TypeError, "use put"),
        (lambda keys: keys.append("k", []), ValueError, "nothing to append"),
        (lambda keys: keys.append_many(["ab"]), TypeError, "key, value"),
        (lambda keys: keys.put("k", "v", if_offset=None), TypeError, "None.*ABSENT"),
        (lambda keys: keys.put("k", "v", if_offset=False), TypeError, "False.*ABSENT"),
        (lambda keys: keys.put("k", "v", if_offset=-2), ValueError, "ABSENT"),
        (lambda keys: keys.put("k", bytes(2 << 20)), MessageTooLargeError, "max.message.bytes"),
        (lambda keys: keys.get(None), TypeError, "key is None"),
        (lambda keys: keys.get("k" * 4_097), InvalidRequestError, "4096"),
        (lambda keys: keys.get_many("key"), TypeError, "use get"),
        (lambda keys: keys.wait_any([]), ValueError, "empty"),
        (lambda keys: keys.wait("k", timeout="1"), TypeError, "seconds"),
    ],
)
async def test_mistake_is_rejected_with_its_remedy(keys, mistake, error, text):
    with pytest.raises(error, match=text):
        await mistake(keys)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("configs", "error", "text"),
    [
        (None, UnknownTopicOrPartitionError, "does not exist"),
        ({}, PolicyViolationError, "key.index=true"),
        ({**INDEXED, "cleanup.policy": "compact"}, PolicyViolationError, "no history"),
    ],
)
async def test_unsuitable_topic_is_rejected(cluster, key, configs, error, text):
    if configs is not None:
        await cluster.create(key, configs)
    async with Keys(key, cluster.address) as keys:
        with pytest.raises(error, match=text):
            await keys.history("k")


@pytest.mark.extended
async def test_offset_of_a_deleted_topic_does_not_match_in_its_successor(cluster):
    await cluster.create("again")
    async with Keys("again", cluster.address) as keys:
        old = await keys.put("k", "old")
        await cluster.admin.delete_topics(["again"])
        await until(lambda: all("again" not in b.broker._image().topics for b in cluster.brokers))
        await cluster.create("again")
        new = await keys.put("k", "new", if_offset=ABSENT)

        assert old.offset == new.offset
        with pytest.raises(TopicReplacedError):
            await keys.put("k", "stale", if_offset=old.offset)
        await keys.put("k", "fresh", if_offset=new.offset, incarnation=new.incarnation)


# --- Failures ---


class BreakingConnections(Connections):
    """The first stream ends with ``status`` instead of its response number ``index``."""

    def __init__(self, settings, index, status):
        super().__init__(settings)
        self.faults = [(index, status)]

    def _open(self, address):
        connection = super()._open(address)
        start = connection.keys.KeyStream
        connection.keys.KeyStream = lambda **_: (
            BreakingCall(start(), *self.faults.pop()) if self.faults else start()
        )
        return connection


class BreakingCall:
    def __init__(self, call, index, status):
        self.read, self.write, self.cancel = call.read, call.write, call.cancel
        self.index, self.status = index, status

    async def __aiter__(self):
        for _ in range(self.index):
            yield await self.read()
        await self.read()
        raise StatusError(self.status)


def breaking(cluster, index, status=Status.UNAVAILABLE):
    keys = Keys(TOPIC, cluster.address, retry_backoff_ms=1)
    connections = BreakingConnections(keys._settings, index, status)
    keys._session = KeysSession(TOPIC, keys._settings, connections)
    return keys


async def test_append_whose_response_is_lost_is_written_once(cluster, key):
    async with breaking(cluster, 1) as keys:
        written = await keys.put(key, "v", if_offset=ABSENT)

        assert [each.offset for each in await keys.history(key)] == [written.offset]


@pytest.mark.extended
@pytest.mark.parametrize(("index", "error"), [(0, ConflictError), (1, OutcomeUnknownError)])
async def test_rejected_creation_is_unknown_only_after_a_lost_attempt(
    cluster, keys, key, index, error
):
    await keys.put(key, "first")
    async with breaking(cluster, index) as other:
        with pytest.raises(error):
            await other.put(key, "second", if_offset=ABSENT)


async def test_append_without_any_broker_is_known_to_have_failed():
    keys = Keys(TOPIC, f"127.0.0.1:{free_port()}", connect_timeout_ms=100)
    with pytest.raises(NoBrokersAvailableError):
        await keys.put("k", "v")
    await keys.stop()


async def test_cancelled_wait_ends_at_the_broker(keys, key):
    def waits():
        return [each for each in asyncio.all_tasks() if each not in before]

    await keys.get(key)
    before = asyncio.all_tasks()
    waiting = asyncio.create_task(keys.wait(key))
    await until(lambda: sum("start_scheduled" in repr(each.get_coro()) for each in waits()) >= 3)
    waiting.cancel()

    await until(lambda: not any("start_scheduled" in repr(each.get_coro()) for each in waits()))


# --- The blocking client ---


@pytest.mark.extended
async def test_threads_that_share_a_client_lose_no_update(cluster, key):
    keys = blocking.Keys(TOPIC, cluster.address, value_type=int)

    def add_one():
        while True:
            last = keys.get(key)
            try:
                return keys.put(key, last.value + 1, if_offset=last.offset)
            except ConflictError:
                continue

    await asyncio.to_thread(keys.put, key, 0)
    await asyncio.gather(*(asyncio.to_thread(add_one) for _ in range(5)))

    assert values(await asyncio.to_thread(keys.history, key)) == list(range(6))
    await asyncio.to_thread(keys.close)


async def test_close_ends_the_wait_of_another_thread(cluster, key):
    keys = blocking.Keys(TOPIC, cluster.address)
    waiting = asyncio.create_task(asyncio.to_thread(keys.wait, key))
    await asyncio.to_thread(keys.get, key)
    await asyncio.to_thread(keys.close)

    with pytest.raises(ClientClosedError):
        await waiting


PROGRAM = """
import os, signal, sys
from ottla.client.blocking import Keys

keys = Keys("orders", sys.argv[1], value_type=str)
keys.put("forked", "parent")
if os.fork() == 0:
    keys.put("forked", "child")
    sys.exit()
os.wait()
signal.signal(signal.SIGALRM, signal.default_int_handler)
try:
    signal.setitimer(signal.ITIMER_REAL, 0.2)
    keys.wait("never")
except KeyboardInterrupt:
    keys.put("forked", "interrupted")
print(*(each.value for each in keys.history("forked")), "grpc" in sys.modules)
print(Keys("orders", sys.argv[1]).get("never"))
"""


@pytest.mark.slow
async def test_blocking_client_survives_a_fork_and_ctrl_c_without_grpcio(cluster):
    pipes = dict.fromkeys(("stdout", "stderr"), asyncio.subprocess.PIPE)
    arguments = sys.executable, "-c", PROGRAM, cluster.address
    process = await asyncio.create_subprocess_exec(*arguments, **pipes)

    assert await process.communicate() == (b"parent child interrupted False\nNone\n", b"")


# --- Only the .proto ---


async def test_numbered_append_is_recognized_at_another_broker(cluster, key):
    record = {"key": key.encode(), "value": b"v", "headers": [{"key": "null"}]}
    absent = [{"key": key.encode(), "absent": True}]
    request = pb.AppendIfRequest(
        topic=TOPIC, records=[record], conditions=absent, publisher=key, sequence=1
    )
    stubs = [KeysStub(each.channel) for each in cluster.brokers]

    first, second = [(await each.AppendIf(request)).written for each in stubs]

    assert (second.last_offset, second.duplicate) == (first.last_offset, True)
    request.sequence = 2
    for stub in stubs:
        conflict = (await stub.AppendIf(request)).conflict
        assert (conflict.current.offset, conflict.permanent) == (first.last_offset, False)
        page = await stub.ReadHistory(pb.ReadHistoryRequest(topic=TOPIC, key=key.encode()))
        assert [each.headers for each in page.records] == [request.records[0].headers]


@pytest.mark.parametrize(
    "fields",
    [
        {"conditions": [{"key": b"k"}]},
        {"conditions": [{"key": b"k", "absent": False}]},
        {"conditions": [{"key": b"k", "offset": 0}]},
        {"conditions": [{"key": b"k", "offset": -1}], "incarnation": "any"},
        {"conditions": [{"key": b"k", "absent": True}] * 2},
        {"records": [{"value": b"v"}]},
        {"records": []},
        {"records": [{"key": b"k", "timestamp_ms": each} for each in (-(2**63), 2**63 - 1)]},
        {"sequence": 1},
        {"timeout_ms": -1},
    ],
)
async def test_ambiguous_or_invalid_append_is_rejected(cluster, fields):
    request = pb.AppendIfRequest(**{"topic": TOPIC, "records": [{"key": b"k"}], **fields})

    status, _ = await refusal(KeysStub(cluster.brokers[0].channel).AppendIf(request))

    assert status is grpc.StatusCode.INVALID_ARGUMENT


async def test_half_closed_stream_replies_to_every_call_that_was_not_cancelled(cluster):
    wait = {"topic": TOPIC, "after": [{"key": b"never", "absent": True}], "wait_ms": 300_000}
    calls = [
        {"number": 1, "wait": wait},
        {"number": 2, "read": {"topic": TOPIC}},
        {"number": 3, "read": {"topic": TOPIC, "keys": [b"never"]}},
        {"number": 1, "cancel": True},
    ]
    stream = KeysStub(cluster.brokers[0].channel).KeyStream(iter([pb.KeyCalls(calls=calls)]))

    replies = [reply async for message in stream for reply in message.replies]

    assert {each.number: each.WhichOneof("response") for each in replies} == {2: "error", 3: "read"}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def listed(cluster):
    """A topic with the keys 0 to 19, in partitions of both brokers."""
    await cluster.create("listed", partitions=5)
    async with Keys("listed", cluster.address, key_type=int) as keys:
        await asyncio.gather(*(keys.put(number, "v") for number in range(21)))
        await keys.delete(20)
        yield keys


@pytest.mark.extended
async def test_pages_are_filled_from_all_partitions(listed):
    first = await listed.list_keys(limit=15)
    rest = await listed.list_keys(cursor=first.cursor)

    assert (len(first.keys), rest.cursor) == (15, None)
    assert sorted(first.keys + rest.keys) == list(range(20))


async def test_both_clients_iterate_over_all_keys(cluster, listed):
    def iterate():
        with blocking.Keys("listed", cluster.address, key_type=int) as keys:
            return sorted(keys.iter_keys())

    assert sorted([key async for key in listed.iter_keys()]) == list(range(20))
    assert await asyncio.to_thread(iterate) == list(range(20))


async def test_cursor_is_valid_only_unchanged_and_for_its_topic(keys, listed):
    cursor = (await listed.list_keys(limit=1)).cursor

    with pytest.raises(TopicReplacedError, match="without a cursor"):
        await keys.list_keys(cursor=cursor)
    with pytest.raises(InvalidRequestError, match="is not valid"):
        await listed.list_keys(cursor=cursor[:-1])


@pytest.mark.extended
async def test_existing_topic_gets_an_index_and_then_compaction(cluster):
    await cluster.create("later", configs={})
    async with Producer(cluster.address) as producer:
        for key, value in (("a", "1"), (None, "2"), ("b", "3"), ("b", None)):
            await producer.send_and_wait("later", value, key=key)

    for change in (ConfigChange("key.index", "true"), ConfigChange("cleanup.policy", "compact")):
        await cluster.admin.alter_configs({ConfigResource.topic("later"): [change]})
        async with Keys("later", cluster.address) as keys:
            assert (await keys.list_keys()).keys == [b"a"]


async def test_plain_uuid_is_the_key_of_its_text_for_every_client(cluster):
    first, second, third = uuid4(), uuid4(), uuid4()

    def send():
        with blocking.Producer(cluster.address) as producer:
            producer.send(TOPIC, "1", key=first)

    await asyncio.to_thread(send)
    async with Producer(cluster.address) as producer:
        await producer.send(TOPIC, "2", key=second)
    async with Keys(TOPIC, cluster.address) as keys:
        await keys.put(third, "3")
        assert values(await keys.get_many(map(str, (first, second, third)))) == [b"1", b"2", b"3"]
