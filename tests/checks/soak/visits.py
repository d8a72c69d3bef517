"""Applications that come and go, each under a name that the cluster has never seen.

A visit has its own user, ACLs, topic, client id, and group, transactional id or publisher name. It
writes records and reads them all back. Then the user, the ACLs and the topic are deleted. The rest
is abandoned, as applications do, and the brokers must expire it.
"""

import asyncio
import itertools
import ssl
import time
from contextlib import closing, suppress
from typing import ClassVar, Final

import confluent_kafka as kafka
import httpx2

from ottla.client import Consumer, Keys, Producer, Worker
from ottla.model.acls import AclFilter
from ottla.model.errors import (
    GroupIdNotFoundError,
    ResourceNotFoundError,
    UnknownTopicOrPartitionError,
)
from tests.checks.soak.deployment import PASSWORD, AttemptFailedError, Site
from tests.checks.soak.ledger import Ledger, SoakError

PREFIX: Final = "visit-"
RECORDS: Final = 20
CALL_TIMEOUT_S: Final = 20
"""Three such calls in a thread end before their attempt times out."""


class Visit:
    """An idempotent producer and a group of ``ottla.client``. Subclasses replace the clients."""

    feature = "gRPC visits"
    configs: ClassVar[dict[str, str]] = {}

    def __init__(self, site: Site, number: int) -> None:
        self.site = site
        self.name = f"{PREFIX}{number:07}"
        self.login = site.login(self.name)
        self.ledger = Ledger(self.name)
        self.turns = itertools.count(number // len(VISITS))

    async def run(self) -> None:
        await self.site.retry(self.site.add_user, self.name)
        for step in (self.create, self.write, self.read, self.delete, self.delete_user):
            await self.site.retry(step)
        self.ledger.close()
        self.site.work[self.feature] += self.ledger.received

    async def create(self) -> None:
        await self.site.add_topic(self.name, self.configs, partitions=2)

    async def write(self) -> None:
        async with Producer(**self.login) as producer:
            await send(producer, self.ledger, RECORDS)

    async def read(self) -> None:
        async with member(self.name, self.login) as consumer:
            while self.ledger.missing:
                await receive(consumer, self.ledger)
            consumer.rewind()

    async def delete(self) -> None:
        with suppress(UnknownTopicOrPartitionError):
            await self.site.admin.delete_topics([self.name])

    async def delete_user(self) -> None:
        await self.site.admin.delete_acls(AclFilter(principal=f"User:{self.name}"))
        with suppress(ResourceNotFoundError):
            await self.site.admin.delete_user(self.name)


class KafkaVisit(Visit):
    """A transaction of librdkafka, and a group of either protocol."""

    feature = "Kafka visits"

    async def write(self) -> None:
        await asyncio.to_thread(self._write)

    async def read(self) -> None:
        await asyncio.to_thread(self._read)

    def _settings(self) -> dict[str, object]:
        return {
            "bootstrap.servers": self.site.kafka_bootstrap,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": self.site.authority,
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": self.name,
            "sasl.password": PASSWORD,
            "client.id": self.name,
            "log_level": 0,
        }

    def _write(self) -> None:
        producer = kafka.Producer({**self._settings(), "transactional.id": self.name})
        producer.init_transactions(CALL_TIMEOUT_S)
        producer.begin_transaction()
        with self.ledger.sending(RECORDS) as values:
            for value in values:
                producer.produce(self.name, value, key=value[:8])
            producer.commit_transaction(CALL_TIMEOUT_S)

    def _read(self) -> None:
        group = {
            "group.id": self.name,
            "group.protocol": ("classic", "consumer")[next(self.turns) % 2],
            "auto.offset.reset": "earliest",
        }
        deadline_s = time.monotonic() + CALL_TIMEOUT_S
        with closing(kafka.Consumer(self._settings() | group)) as consumer:
            consumer.subscribe([self.name])
            while self.ledger.missing:
                if time.monotonic() > deadline_s:
                    raise AttemptFailedError(f"{self.name} lacks records {self.ledger.missing}")
                if (record := consumer.poll(0.2)) is None:
                    continue
                if record.error():
                    raise kafka.KafkaException(record.error())
                self.ledger.receive(record.value(), record.partition(), record.offset())


class HttpVisit(Visit):
    """A named publisher, and a group member that never leaves. It is also denied another topic."""

    feature = "HTTP visits"

    def _client(self) -> httpx2.AsyncClient:
        ports = self.site.http_ports
        return httpx2.AsyncClient(
            base_url=f"https://127.0.0.1:{ports[next(self.turns) % len(ports)]}/v1",
            verify=ssl.create_default_context(cafile=self.site.authority),
            auth=(self.name, PASSWORD),
            headers={"ottla-client-id": self.name},
            timeout=CALL_TIMEOUT_S,
            trust_env=False,
        )

    async def write(self) -> None:
        async with self._client() as client:
            with self.ledger.sending(RECORDS) as values:
                batch = {"records": [{"value_text": value.decode()} for value in values]}
                query = {"publisher": self.name, "sequence": next(self.turns)}
                reply = await client.post(f"/topics/{self.name}/batch", params=query, json=batch)
                reply.raise_for_status()
            reply = await client.post(f"/topics/not-{self.name}/batch", json=batch)
            if reply.status_code in (200, 404):
                raise SoakError(f"{self.name} was not denied a topic for which it has no ACL")
            self.site.work["denials"] += reply.status_code == 403

    async def read(self) -> None:
        query = {"group": self.name, "wait_ms": 1000, "idle_timeout_ms": 10_000}
        async with self._client() as client:
            while self.ledger.missing:
                reply = await client.get(f"/topics/{self.name}/records", params=query)
                poll = reply.raise_for_status().json()
                query["position"] = poll["position"]
                for each in poll["records"]:
                    value = each["value_text"].encode()
                    self.ledger.receive(value, each["partition"], each["offset"])
                if poll["records"]:
                    reply = await client.post("/acknowledgements", json={"ack": [poll["ack_id"]]})
                    reply.raise_for_status()


class QueueVisit(Visit):
    """A queue and its worker."""

    feature = "queue visits"

    async def create(self) -> None:
        await self.site.admin.create_queue(self.name, partitions=1)

    async def read(self) -> None:
        done = asyncio.Queue()

        async def work(value: bytes) -> None:
            done.put_nowait(value)

        try:
            async with Worker(self.name, work, **self.login):
                while self.ledger.missing:
                    self.ledger.receive_job(await done.get())
        finally:
            while not done.empty():
                self.ledger.receive_job(done.get_nowait())

    async def delete(self) -> None:
        with suppress(GroupIdNotFoundError, UnknownTopicOrPartitionError):
            await self.site.admin.delete_queue(self.name)


class KeysVisit(Visit):
    """A topic with a key index."""

    feature = "key visits"
    configs: ClassVar = {"key.index": "true"}

    async def write(self) -> None:
        async with Keys(self.name, **self.login) as keys:
            with self.ledger.sending(RECORDS) as values:
                await keys.append(self.name, values)

    async def read(self) -> None:
        async with Keys(self.name, **self.login) as keys:
            for record in await keys.history(self.name):
                self.ledger.receive(record.value, record.partition, record.offset)


class ArchiveVisit(Visit):
    """A topic that is deleted while its segments are being archived."""

    feature = "archive visits"
    configs: ClassVar = {"remote.storage.enable": "true", "segment.ms": "1"}

    async def write(self) -> None:
        await super().write()
        await super().write()


VISITS: Final = (Visit, KafkaVisit, HttpVisit, QueueVisit, KeysVisit, ArchiveVisit)


async def visit(site: Site, number: int) -> None:
    """Run one visit. The kinds take turns."""
    await VISITS[number % len(VISITS)](site, number).run()


def member(topic: str, login: dict[str, object]) -> Consumer:
    """Return a member of the group that has the topic's name."""
    return Consumer(
        topic,
        group_id=topic,
        **login,
    )


async def send(producer: Producer, ledger: Ledger, count: int, **options: object) -> None:
    """Send new records, and wait for their acknowledgements."""
    with ledger.sending(count) as values:
        sent = [await producer.send(ledger.topic, each, key=each[:8], **options) for each in values]
        for delivery in sent:
            await delivery


async def receive(consumer: Consumer, ledger: Ledger) -> None:
    """Account for the records of one poll."""
    for records in (await consumer.getmany(timeout_ms=500)).values():
        for record in records:
            ledger.receive(record.value, record.partition, record.offset)
