"""An implicit session responds as a fresh connection does, whatever happened before."""

import asyncio
from collections import Counter
from random import Random

import pytest

from ottla.common.record.batch import split_batches
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB
from tests.broker.kafka.data.consumers import ListingConsumer, entries
from tests.broker.kafka.data.test_fetch_news import enforce, rule
from tests.cluster.world import ME, OTHER, START_MS
from tests.support.batches import batch
from tests.support.seeds import seeds

TOPICS = ("a", "b", "c" * 130)
PARTITIONS = 3
VERSIONS = range(4, 19)


class History:
    """Random events in a broker and in its consumers."""

    def __init__(self, server, seed):
        self.server, self.world, self.random = server, server.world, Random(seed)
        version = VERSIONS[seed % len(VERSIONS)]
        self.consumers = [
            ListingConsumer(server, each, isolation_level=level)
            for each, level in ((version, 1), (version, 0), (16, 1))
        ]
        self.open_transactions = {}
        self.seen = Counter()

    async def run(self, steps):
        for name in TOPICS:
            await self.world.create_topic(name, partitions=PARTITIONS)
        for consumer in self.consumers:
            self.reassign(consumer)
        for _ in range(steps):
            for consumer in self.consumers:
                self.steer(consumer)
            if self.random.random() < 0.7:
                await self.change_broker()
                await asyncio.gather(*map(self.poll, self.random.sample(self.consumers, 2)))
            else:
                await self.change_during_polls()

    async def change_during_polls(self):
        fields = {"max_wait_ms": 500, "min_bytes": self.random.choice([1, 1, 200])}
        polls = asyncio.gather(*(self.poll(each, **fields) for each in self.consumers))
        for _ in range(100):
            await asyncio.sleep(0)
        await self.change_broker()
        while not polls.done():
            self.world.clock.passed_ms += 500
            self.world.waiters.reads.expire_due()
            await asyncio.sleep(0)
        await polls

    async def poll(self, consumer, **fields):
        response = await consumer.fetch(**fields)
        assert consumer.was_implicit
        self.seen.update(entry.error_code for entry in entries(response))
        for topic in response.responses:
            by_number = {entry.partition_index: entry for entry in topic.partitions}
            for (name, topic_id), row in consumer.rows:
                if name == topic.topic or topic_id == topic.topic_id:
                    self.consume(row, by_number[row.partition])
        failed = any(entry.error_code for entry in entries(response))
        if failed and self.random.random() < 0.3:
            self.reassign(consumer)

    def consume(self, row, entry):
        self.seen["aborted"] += bool(entry.aborted_transactions)
        if entry.records and self.random.random() < 0.9:
            self.seen["records"] += 1
            row.fetch_offset = split_batches(entry.records)[-1].header.next_offset

    # --- Consumers ---

    def reassign(self, consumer):
        consumer.rows = []
        for (name, number), hosted in self.world.replicas.partitions.items():
            consumer.add(name, number, offset=hosted.start_offset)
            image = self.world.image.topics[name].partitions[number]
            consumer.rows[-1][1].current_leader_epoch = image.leader_epoch

    def steer(self, consumer):
        random, rows = self.random, consumer.rows
        rows.append(rows.pop(0))  # as librdkafka does
        topic, row = random.choice(rows)
        match random.randrange(24):
            case 0 | 1:
                random.shuffle(rows)
            case 2 | 3:
                row.fetch_offset = random.randrange(row.fetch_offset + 3)
            case 4 if len(rows) > 1:
                rows.remove((topic, row))
            case 5:
                consumer.rows = [each for each in rows if each[0] != topic] or rows
            case 6 | 7:  # possibly for the second time, or one that does not exist
                consumer.add(random.choice(TOPICS), random.randrange(PARTITIONS + 1))
            case 8:
                row.partition_max_bytes = random.choice([0, 100, MIB])
            case 9:
                row.last_fetched_epoch = random.randrange(-1, 2)
            case 10 | 11:
                consumer.fields["max_bytes"] = random.choice([0, 200, MIB])
            case 12 if random.random() < 0.3:
                consumer.fields["isolation_level"] ^= 1

    # --- The broker ---

    async def change_broker(self):
        world, random = self.world, self.random
        name, number = random.choice(TOPICS), random.randrange(PARTITIONS)
        hosted = world.replicas.partitions.get(TopicPartition(name, number))
        if world.image.acls != {rule()} and random.random() < 0.4:
            await world.publish(acls=frozenset([rule()]))
        elif name not in world.image.topics:
            await world.create_topic(name, partitions=PARTITIONS)
        elif hosted is None or not hosted.is_leader:
            await self.server.lose_leadership(name, number, to=ME)
        else:
            await self.change_led(hosted, name, number)

    async def change_led(self, hosted, name, number):
        world, random = self.world, self.random
        match random.randrange(24):
            case 0:
                await world.delete_topic(name)
            case 1:
                await self.server.lose_leadership(name, number, to=OTHER)
            case 2:
                await self.server.follow(name, number)
            case 3:
                await self.server.lead_in_epoch(hosted.leader.leader_epoch + 1, name, number)
            case 4:
                others = [each for each in (*TOPICS, "web") if each != name]
                await world.publish(acls=frozenset(rule(topic=each) for each in others))
            case 5 | 6:
                before = random.randint(hosted.start_offset, hosted.high_watermark)
                await world.offsets.delete_records([(hosted.topic_partition, before)])
            case 7:
                world.write_behind()
            case choice if choice < 16:
                hosted.append([self.next_in_transaction(hosted)], acks=1)
            case _:
                value = random.randbytes(random.choice([5, 5, 3_000]))
                hosted.append(split_batches(batch(value, b"")), acks=1)
        await world.flushed()

    def next_in_transaction(self, hosted):
        if producer := self.open_transactions.pop(hosted, None):
            marker = MarkerRecord(aborted=self.random.random() < 0.7, coordinator_epoch=0)
            return marker_batch(marker, timestamp_ms=START_MS, **producer)
        producer = {"producer_id": self.random.randrange(2**40), "producer_epoch": 0}
        self.open_transactions[hosted] = producer
        return split_batches(batch(sequence=0, transactional=True, **producer))[0]


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(120, quick=len(VERSIONS)))
async def test_responses_equal_those_of_the_plain_path(kafka_server, seed):
    history = History(await enforce(kafka_server, rule()), seed)

    await history.run(steps=40 if seed < len(VERSIONS) else 150)
    for consumer in history.consumers:
        consumer.disconnect()

    assert history.seen["records"]
    assert (history.server.sessions.weight, history.world.waiters.reads.armed) == (0, {})


@pytest.mark.extended
async def test_a_history_reaches_aborted_records_and_every_kind_of_error(kafka_server):
    history = History(await enforce(kafka_server, rule()), seed=7)

    await history.run(steps=200)

    out_of_range, unknown, not_leader, denied, fenced, unknown_id = 1, 3, 6, 29, 74, 100
    errors = {out_of_range, unknown, not_leader, denied, fenced, unknown_id}
    assert set(+history.seen) >= {"aborted", *errors}
