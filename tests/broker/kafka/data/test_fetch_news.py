"""A fetch session notices every change of an idle partition, and pays nothing for the others."""

import asyncio

import pytest

from ottla.broker.kafka.handling import Throttled
from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.cluster.serving.access.records import AuthorizedFetchService
from ottla.common.record.batch import split_batches
from ottla.common.runtime.response_memory import ResponseMemory
from ottla.common.wire.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchTopic,
    ForgottenTopic,
)
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.ids import Offset, TopicPartition
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from ottla.replication.follower import LeaderDiverged
from ottla.storage.format import segment_file
from tests.broker.kafka.data.consumers import calls_of
from tests.broker.kafka.data.server import FETCH_NEWEST, DataServer, begun, context
from tests.cluster.serving.services.test_follower_reads import THERE, Reading
from tests.cluster.world import (
    DIRECTORY,
    ME,
    OTHER,
    BusyReaders,
    NoPartitionFetcher,
    broker,
    receive,
)
from tests.support.batches import batch

NOT_LEADER, NOT_AUTHORIZED, INVALID_EPOCH, FENCED_EPOCH = 6, 29, 71, 74
OFFSET_NOT_AVAILABLE, UNKNOWN_TOPIC_ID = 78, 100


class Consumer:
    """Reads one topic in a session; a response is returned as its entries by partition."""

    def __init__(self, server, name="web", *, leader_epoch=-1, **fields):
        self.server, self.topic_id = server, server.topic_id(name)
        self.leader_epoch, self.fields = leader_epoch, {"min_bytes": 1} | fields
        self.session_id = self.epoch = 0
        self.memory = ResponseMemory(64 * MIB)

    def request(self, offsets=None, *, forgotten=(), **fields):
        partitions = [
            FetchPartition(
                partition=number,
                fetch_offset=offset,
                partition_max_bytes=MIB,
                current_leader_epoch=self.leader_epoch,
            )
            for number, offset in (offsets or {}).items()
        ]
        self.epoch += 1
        return FetchRequest(
            topics=[FetchTopic(topic_id=self.topic_id, partitions=partitions)],
            forgotten_topics_data=[ForgottenTopic(topic_id=self.topic_id, partitions=forgotten)],
            **{"session_id": self.session_id, "session_epoch": self.epoch - 1}
            | self.fields
            | fields,
        )

    def send(self, request):
        with_memory = replace(context(FETCH_NEWEST), reservation=self.memory.reservation())
        return self.server.fetch_handler.handle_decoded(with_memory, request)

    async def fetch(self, offsets=None, **fields):
        response = await self.send(self.request(offsets, **fields))
        assert response.error_code == 0
        self.session_id = response.session_id
        return {
            each.partition_index: each for topic in response.responses for each in topic.partitions
        }

    async def idle_at(self, offsets):
        await self.fetch(offsets)
        assert await self.fetch() == {}
        return self

    async def calls(self, offsets=None, **fields):
        request = self.request(offsets, **fields)
        return calls_of(lambda: self.send(request))


def rule(operation=Operation.READ, *, host="*", topic="*"):
    return Acl(
        ResourceType.TOPIC, topic, PatternType.LITERAL, "User:*", host, operation, Permission.ALLOW
    )


async def enforce(server, *rules):
    world = server.world
    await world.publish(acls=frozenset(rules))
    authorizer = Authorizer(world.metadata, super_users=(), allow_without_rule=False)
    world.fetch = AuthorizedFetchService(world.fetch, authorizer)
    return DataServer(world)


class Copier(NoPartitionFetcher):
    """Leaves the files of removed segments where they are, and never finishes a truncation."""

    def truncate(self, planned):
        pass

    def remove_later(self, removed, delay_ms):
        pass


class Racks(Reading):
    def make_fetcher(self):
        return Copier()


@pytest.fixture
async def racks():
    world = Racks()
    await world.start()
    yield DataServer(world)
    await world.stop()


# --- Costs ---


@pytest.mark.parametrize("has_rules", [False, True])
@pytest.mark.parametrize("isolation_level", [0, 1])
async def test_idle_partitions_of_a_session_cost_nothing(kafka_server, has_rules, isolation_level):
    server = await enforce(kafka_server, rule()) if has_rules else kafka_server
    await server.world.create_topic("wide", partitions=40)
    first, few, many = [
        await Consumer(server, "wide", isolation_level=isolation_level).idle_at(
            dict.fromkeys(range(count), 0)
        )
        for count in (2, 2, 40)
    ]
    await server.produced(name="wide")
    await first.fetch()  # whose read the others share

    assert await many.calls() == await few.calls()
    assert await many.calls({0: 1}) == await few.calls({0: 1})


async def test_a_partition_with_news_costs_few_calls(kafka_server):
    await kafka_server.world.create_topic("wide", partitions=11)
    consumer = await Consumer(kafka_server, "wide").idle_at(dict.fromkeys(range(11), 0))
    costs = []
    for numbers in (range(1), range(1, 11)):
        for number in numbers:
            await kafka_server.produced(name="wide", index=number)
        costs.append((await consumer.calls(), await consumer.calls(dict.fromkeys(numbers, 1))))

    to_read, to_move = ((ten - one) / 9 for one, ten in zip(*costs, strict=True))
    assert to_read <= 30
    assert to_move <= 6


async def test_an_idle_partition_without_a_session_costs_few_calls(kafka_server):
    await kafka_server.world.create_topic("wide", partitions=11)
    consumer = Consumer(kafka_server, "wide", session_epoch=-1)

    one, eleven = [await consumer.calls(dict.fromkeys(range(count), 0)) for count in (1, 11)]

    assert (eleven - one) / 10 <= 21


async def test_a_session_that_nobody_uses_is_notified_once(kafka_server):
    await Consumer(kafka_server).idle_at({0: 0})

    await kafka_server.produced()

    assert kafka_server.world.waiters.reads.armed == {}


@pytest.mark.parametrize("ending", [{"session_epoch": -1}, {"forgotten": [0, 1]}])
async def test_a_session_that_ended_watches_nothing(kafka_server, ending):
    consumer = await Consumer(kafka_server).idle_at({0: 0, 1: 0})

    await consumer.fetch({0: 0}, **ending)

    assert kafka_server.world.waiters.reads.armed == {}


# --- Records ---


async def test_a_waiting_session_gets_each_new_record(kafka_server):
    consumer = await Consumer(kafka_server).idle_at({0: 0, 1: 0})

    for offset in range(3):
        waiting = asyncio.create_task(consumer.fetch({1: offset}, max_wait_ms=60_000))
        await begun(waiting)
        await kafka_server.produced(index=1)

        assert {n: each.high_watermark for n, each in (await waiting).items()} == {1: offset + 1}


async def test_records_come_again_until_the_consumer_moves(kafka_server):
    consumer = await Consumer(kafka_server).idle_at({0: 0})
    await kafka_server.produced()
    first = await consumer.fetch()

    assert (await consumer.fetch())[0].records == first[0].records != b""
    assert await consumer.fetch({0: 1}) == {}
    assert (await consumer.fetch({0: 0}))[0].records == first[0].records


async def test_a_record_written_before_the_consumer_moves_is_not_missed(kafka_server):
    await kafka_server.produced()
    consumer = Consumer(kafka_server)
    await consumer.fetch({0: 0})

    await kafka_server.produced()

    assert (await consumer.fetch({0: 1}))[0].records


async def test_a_partition_written_during_a_read_from_the_disk_is_still_watched(kafka_server):
    world, consumer = kafka_server.world, Consumer(kafka_server)
    await kafka_server.produced(index=0)
    world.make_cold(segment_file(DIRECTORY / "web-0", 0, ".log"))
    busy = BusyReaders(world.readers)
    reading = asyncio.create_task(consumer.fetch({0: 0, 1: 0}))
    await begun(reading)
    await kafka_server.produced(index=1)
    busy.end()
    await reading
    assert await consumer.fetch({0: 1, 1: 1}) == {}

    await kafka_server.produced(index=1)

    assert list(await consumer.fetch()) == [1]


async def test_partitions_take_turns_in_full_responses(kafka_server):
    for number in (0, 0, 1, 1):
        await kafka_server.produced(index=number)
    consumer = Consumer(kafka_server, max_bytes=1)

    responses = [await consumer.fetch(moved) for moved in ({0: 0, 1: 0}, {0: 1}, {1: 1}, {0: 2})]

    served = [[number for number, each in one.items() if each.records] for one in responses]
    assert served == [[0], [1], [0], [1]]


async def test_a_throttled_fetch_loses_no_news(kafka_server):
    world = kafka_server.world
    await kafka_server.produced()
    consumer = await Consumer(kafka_server).idle_at({0: 1})
    await world.offsets.delete_records([(TopicPartition("web", 0), Offset(1))])
    world.waiters.reads._waiters_max = 0

    assert isinstance(await consumer.send(consumer.request(max_wait_ms=500)), Throttled)
    assert (await consumer.fetch())[0].log_start_offset == 1


async def test_read_committed_sees_the_high_watermark_and_can_change_its_level(kafka_server):
    world = kafka_server.world
    consumer = await Consumer(kafka_server, isolation_level=1).idle_at({0: 0})
    open_ = batch(producer_id=7, producer_epoch=0, sequence=0, transactional=True)
    world.partition().append(split_batches(open_), acks=1)
    await world.flushed()

    hidden = (await consumer.fetch())[0]

    assert (hidden.high_watermark, hidden.last_stable_offset, hidden.records) == (1, 0, b"")
    assert (await consumer.fetch(isolation_level=0))[0].records


# --- The log start ---


async def test_deleted_records_are_noticed(kafka_server):
    await kafka_server.produced()
    consumer = await Consumer(kafka_server).idle_at({0: 1})

    await kafka_server.world.offsets.delete_records([(TopicPartition("web", 0), Offset(1))])

    assert (await consumer.fetch())[0].log_start_offset == 1


async def test_retention_is_noticed(kafka_server):
    world = kafka_server.world
    await world.create_topic("old", retention_ms="1000")
    await kafka_server.produced(name="old")
    consumer = await Consumer(kafka_server, "old").idle_at({0: 1})

    world.clock.passed_ms += 5_000
    await world.maintenance.run_due()

    assert (await consumer.fetch())[0].log_start_offset == 1


# --- Roles and topics ---


async def test_an_error_is_repeated_until_the_partition_is_back(kafka_server):
    consumer = await Consumer(kafka_server).idle_at({0: 0, 1: 0})

    await kafka_server.lose_leadership()
    codes = [(await consumer.fetch(max_wait_ms=60_000))[0].error_code for _ in range(2)]
    await kafka_server.lose_leadership(to=ME)

    assert codes == [NOT_LEADER, NOT_LEADER]
    assert {n: each.error_code for n, each in (await consumer.fetch()).items()} == {0: 0}


async def test_a_new_leader_epoch_is_noticed(kafka_server):
    consumer = await Consumer(kafka_server, leader_epoch=0).idle_at({0: 0})

    await kafka_server.lead_in_epoch(1)

    assert (await consumer.fetch())[0].error_code == FENCED_EPOCH


async def test_a_session_can_hold_a_deleted_topic_and_its_successor(kafka_server):
    consumer = await Consumer(kafka_server).idle_at({0: 0})
    await kafka_server.world.delete_topic("web")
    await kafka_server.world.create_topic("web")
    await kafka_server.produced()
    old_id, consumer.topic_id = consumer.topic_id, kafka_server.topic_id("web")

    response = await consumer.send(consumer.request({0: 0}))

    found = {topic.topic_id: topic.partitions[0] for topic in response.responses}
    assert found[old_id].error_code == UNKNOWN_TOPIC_ID
    assert found[consumer.topic_id].records


async def test_a_forgotten_unknown_topic_is_reported_no_more(kafka_server):
    consumer = Consumer(kafka_server, "gone")
    await consumer.fetch({0: 0, 1: 0})

    assert list(await consumer.fetch(forgotten=[0])) == [1]


# --- Followers ---


async def test_a_followers_records_and_log_start_are_noticed(racks):
    await racks.world.follow()
    consumer = await Consumer(racks, "orders").idle_at({0: 0})
    racks.world.receive(b"a", high_watermark=1)
    assert (await consumer.fetch())[0].records
    assert await consumer.fetch({0: 1}) == {}

    following = racks.world.partition("orders").following
    receive(following, b"", high_watermark=1, log_start_offset=1)

    assert (await consumer.fetch())[0].log_start_offset == 1


async def test_a_followers_truncation_is_noticed(racks):
    await racks.world.follow()
    racks.world.receive(b"a", high_watermark=0)
    consumer = await Consumer(racks, "orders").idle_at({0: 0})

    following = racks.world.partition("orders").following
    following.step(LeaderDiverged(generation=following.next_generation - 1, epoch=1, end_offset=0))

    assert (await consumer.fetch())[0].error_code == OFFSET_NOT_AVAILABLE


async def test_a_followers_new_epoch_is_noticed(racks):
    await racks.world.follow()
    consumer = await Consumer(racks, "orders", leader_epoch=1).idle_at({0: 0})

    await racks.world.change_partition("orders", 0, leader_epoch=2)

    assert (await consumer.fetch())[0].error_code == FENCED_EPOCH


async def test_a_replica_that_becomes_preferred_by_its_progress_is_noticed(racks):
    consumer = await Consumer(racks, "orders", rack_id=THERE).idle_at({0: 0})

    racks.world.follower(OTHER).begin(0)
    for _ in range(50):
        await asyncio.sleep(0)

    assert (await consumer.fetch())[0].preferred_read_replica == OTHER


async def test_a_replica_that_moves_into_the_consumers_rack_is_noticed(racks):
    world = racks.world
    await world.commit()
    consumer = await Consumer(racks, "orders", rack_id="new").idle_at({0: 2})

    await world.publish(brokers={**world.image.brokers, OTHER: replace(broker(OTHER), rack="new")})

    assert (await consumer.fetch())[0].preferred_read_replica == OTHER


# --- Rights ---


async def test_a_revoked_right_is_noticed_and_so_is_its_return(kafka_server):
    server = await enforce(kafka_server, rule())
    consumer = await Consumer(server).idle_at({0: 0, 1: 0})

    await server.world.publish(acls=frozenset([rule(Operation.WRITE)]))
    await server.produced()
    refused = [await consumer.fetch(moved, max_wait_ms=60_000) for moved in ({}, {0: 0})]
    await server.world.publish(acls=frozenset([rule()]))
    allowed = await consumer.fetch()

    entries = [(each.error_code, each.records) for one in refused for each in one.values()]
    assert entries == [(NOT_AUTHORIZED, b"")] * 4
    assert {n: bool(each.records) for n, each in allowed.items()} == {0: True, 1: False}


async def test_a_session_does_not_carry_its_rights_to_another_address(kafka_server):
    server = await enforce(kafka_server, rule(host="10.0.0.1"))
    CALLER.set(Caller("User:a", "10.0.0.1"))
    consumer = await Consumer(server).idle_at({0: 0})
    await server.produced()

    CALLER.set(Caller("User:a", "10.0.0.2"))

    assert (await consumer.fetch())[0].error_code == NOT_AUTHORIZED


# --- Two requests of one session ---


async def test_a_second_request_is_refused_while_the_first_waits(kafka_server):
    consumer = await Consumer(kafka_server).idle_at({0: 0})
    waiting = asyncio.create_task(consumer.fetch(max_wait_ms=60_000))
    await begun(waiting)

    second = await consumer.send(consumer.request())
    await kafka_server.produced()

    assert second.error_code == INVALID_EPOCH
    assert (await waiting)[0].records


async def test_the_end_of_a_session_ends_its_wait(kafka_server):
    consumer = await Consumer(kafka_server).idle_at({0: 0})
    waiting = asyncio.create_task(consumer.fetch(max_wait_ms=60_000))
    await begun(waiting)

    await consumer.fetch(session_epoch=-1)

    assert await waiting == {}
    assert kafka_server.world.waiters.reads.armed == {}
