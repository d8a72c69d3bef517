"""On a whole broker, readers report a missing object, and queues continue and lose no job."""

import asyncio
from functools import partial
from itertools import count

import grpc
import pytest
import pytest_asyncio

from ottla.broker.lifecycle import Broker
from ottla.client import Admin, ConfigChange, ConfigResource, Producer, TopicPartition, Worker
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.wire.messages import share_fetch
from ottla.model.administration import ConfigResourceType
from ottla.model.errors import StorageError
from ottla.tools.health.checks import examine
from ottla.tools.health.collect import Collector
from ottla.v1 import pubsub_pb2, pubsub_pb2_grpc
from tests.broker.http.api.served import MEMBER, SETTINGS, Served
from tests.broker.kafka.network.servers import Client
from tests.support import polling
from tests.support.lost_chunks import lose_chunks

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

OFFSETS = "archived offsets 0 to 2 of jobs"
ARCHIVED = {"remote.storage.enable": "true", "local.retention.ms": "200"}
_numbers = count()


eventually = partial(polling.until, interval_s=0.05)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def api(tmp_path_factory):
    store = tmp_path_factory.mktemp("store")
    settings = {
        "archive.location": str(store),
        "listeners": "PLAINTEXT://127.0.0.1:0",
        "log.dir": str(tmp_path_factory.mktemp("data")),
        "log.retention.check.interval.ms": "100",
    }
    broker = Broker(broker_config(SETTINGS | settings))
    try:
        address = str((await broker.start()).grpc)
        async with Admin(address) as admin, Producer(address) as producer:
            served = Served(broker, admin, None)
            served.address, served.producer, served.store = address, producer, store
            yield served
    finally:
        await broker.stop()


class Queue:
    """Partition 0 has three jobs in an object that is missing; partition 1 is on the disk."""

    def __init__(self, api):
        self.api, self.name = api, f"jobs{next(_numbers)}"
        self.path = f"/v1/topics/{self.name}/records"

    async def create(self):
        admin, before = self.api.admin, set(self.api.store.rglob("*.page"))
        await admin.create_queue(self.name, partitions=2)
        await self.send(3, partition=0)
        await self._configure(ARCHIVED)
        await eventually(self._is_archived)
        await self._configure({"remote.log.copy.disable": "true", "local.retention.ms": "-2"})
        # A starved upload is repeated under another name. Only the last one has a page.
        (page,) = set(self.api.store.rglob("*.page")) - before
        (self._object,) = page.parent.glob(f"{page.stem}.*.log")
        self._content = self._object.read_bytes()
        lose_chunks(page.parent, 0)
        return self

    def restore(self):
        self._object.write_bytes(self._content)

    async def send(self, jobs, *, partition):
        for _ in range(jobs):
            await self.api.producer.send(self.name, b"%d" % partition, partition=partition)
        await self.api.producer.flush()

    async def findings(self):
        found = examine(await Collector(self.api.admin).collect())
        return [each for each in found if each.check == "archive" and self.name in each.topics]

    async def _configure(self, settings):
        changes = [ConfigChange(*each) for each in settings.items()]
        await self.api.admin.alter_configs(
            {ConfigResource(ConfigResourceType.TOPIC, self.name): changes}
        )

    async def _is_archived(self):
        (topic,) = await self.api.admin.describe_topics([self.name])
        archive = topic.partitions[0].archive
        return archive is not None and archive.local_start_offset == 3


@pytest_asyncio.fixture(loop_scope="module")
async def queue(api):
    return await Queue(api).create()


async def poll_error(api, path):
    async def attempt():
        reply = await api.request("GET", path, **MEMBER)
        assert reply.status == 503 or not reply.json["records"], reply
        return reply.status == 503 and reply.json["error"]

    return await eventually(attempt)


async def test_finding_names_the_offsets_until_the_object_is_read(api, queue):
    await poll_error(api, queue.path)
    (finding,) = await queue.findings()
    assert f"{OFFSETS}{queue.name[4:]}-0" in finding.problem

    queue.restore()

    async def is_read():
        return (await api.request("GET", queue.path)).status == 200 and not await queue.findings()

    await eventually(is_read)


async def test_finding_ends_when_the_records_are_deleted(api, queue):
    await poll_error(api, queue.path)

    await api.admin.delete_records({TopicPartition(queue.name, 0): 3})

    assert await queue.findings() == []


async def test_subscriber_gets_the_other_jobs_then_the_error_and_later_the_rest(api, queue):
    await queue.send(40, partition=1)
    first = pubsub_pb2.SubscribeRequest(topic=queue.name, queue=True, max_unacknowledged=1)
    found = []

    async def work(channel):
        call = pubsub_pb2_grpc.PubSubStub(channel).Subscribe(timeout=15)
        await call.write(first)
        while len(found) < 43:
            for record in (await call.read()).records:
                found.append((record.partition, record.offset, record.delivery_count))
                await call.write(pubsub_pb2.SubscribeRequest(ack=[record.ack_id]))
        call.cancel()

    async with grpc.aio.insecure_channel(api.address) as channel:
        with pytest.raises(grpc.aio.AioRpcError, match=OFFSETS) as raised:
            await work(channel)
        assert raised.value.code() is grpc.StatusCode.UNAVAILABLE
        assert found == [(1, offset, 1) for offset in range(40)]
        queue.restore()
        await work(channel)

    assert found[40:] == [(0, offset, 1) for offset in range(3)]


async def test_empty_poll_is_an_error_that_leaves_a_held_job_with_its_worker(api, queue):
    await queue.send(1, partition=1)
    held = await api.ok("GET", f"{queue.path}?queue=true&wait_ms=20000", **MEMBER)

    error = await poll_error(
        api, f"{queue.path}?queue=true&wait_ms=2500&position={held['position']}"
    )

    assert (OFFSETS in error["message"], error["retriable"]) == (True, True)
    stored = await api.ok("POST", "/v1/acknowledgements", {"ack": [held["ack_id"]]})
    assert stored == {"expired_ack_ids": []}


async def test_event_stream_of_a_queue_ends_with_the_error(api, queue):
    async with api.stream(f"/v1/topics/{queue.name}/events?queue=true", **MEMBER) as (client, _):
        assert OFFSETS in str(await client.event())


@pytest.mark.parametrize("query", ["queue=true", "timestamp_ms=0"])
async def test_poll_without_a_position_or_a_wait_gets_the_error(api, queue, query):
    error = await poll_error(api, f"{queue.path}?{query}")

    assert (error["code"], OFFSETS in error["message"]) == ("KAFKA_STORAGE_ERROR", True)


async def test_busy_worker_warns_and_later_runs_the_jobs(api, queue, caplog):
    done = []

    async def run(value):
        done.append(value)

    async def has_warned():
        await queue.send(1, partition=1)
        warnings = (each for each in caplog.records if each.name.startswith("ottla.client"))
        return done and any(OFFSETS in each.getMessage() for each in warnings)

    async def has_run_all():
        return done.count(b"0") == 3

    async with Worker(queue.name, run, bootstrap_servers=api.address):
        await eventually(has_warned)
        queue.restore()
        await eventually(has_run_all)


async def test_share_fetch_has_the_error_and_the_jobs_of_other_partitions(api, queue):
    await poll_error(api, f"{queue.path}?queue=true")  # The first member creates the group.
    await queue.send(1, partition=1)
    (topic,) = await api.admin.describe_topics([queue.name])
    partitions = [share_fetch.FetchPartition(partition_index=number) for number in (0, 1)]
    wanted = [share_fetch.FetchTopic(topic_id=topic.topic_id, partitions=partitions)]
    port = api.broker.addresses.kafka["PLAINTEXT"].port
    client, epochs, found = Client(*await asyncio.open_connection("127.0.0.1", port)), count(), {}

    async def has_both():
        request = share_fetch.ShareFetchRequest(
            group_id=queue.name,
            member_id="one",
            share_session_epoch=next(epochs),
            topics=wanted,
            max_records=10,
            max_wait_ms=500,
        )
        client.send(request, 2)
        _, response = await client.receive(request.API_KEY, 2)
        found.update(
            (it.partition_index, it) for each in response.responses for it in each.partitions
        )
        return len(found) == 2

    await eventually(has_both)
    client.writer.close()

    assert (found[0].error_code, OFFSETS in found[0].error_message) == (StorageError.code, True)
    assert len(found[1].acquired_records) == 1


async def test_list_of_jobs_is_an_error_and_not_a_short_page(api, queue):
    await poll_error(api, queue.path)  # The download has failed, however slow the machine is.

    async with Admin(api.address, request_timeout_ms=1_500) as admin:
        with pytest.raises(StorageError, match=OFFSETS):
            await admin.list_jobs(queue.name, "waiting")
