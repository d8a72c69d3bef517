"""The asyncio clients of the three systems, behind one interface. Each has its own connection."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Final

import aetcd
import confluent_kafka
import nats
import nats.js.errors

from benchmarks.load import logins
from ottla.client import ABSENT, Keys, Producer

FILL_BATCH_RECORDS: Final = 100
"""Ottla reads a whole batch for one key, and etcd allows 128 operations in a transaction."""

_FILL_BATCHES_IN_FLIGHT: Final = 16

_NATS_RETRIES_MAX: Final = 100
"""NATS sometimes rejects the revision that it has just acknowledged, with error 10164."""


class Store(ABC):
    """One client of one topic. A peer's client connects to the first address, without a login."""

    def __init__(self, addresses: str, topic: str, login: logins.Login) -> None:
        self._addresses = addresses.split(",")
        self._topic = topic
        self._login = login

    @abstractmethod
    async def connect(self) -> None: ...

    @abstractmethod
    async def aclose(self) -> None: ...

    @abstractmethod
    async def write(self, key: bytes, value: bytes) -> None:
        """Write without a condition."""

    @abstractmethod
    async def write_if(self, key: bytes, value: bytes, revision: int | None) -> int:
        """Return the new revision; raise unless the key has this one, or is absent for ``None``."""

    @abstractmethod
    async def read(self, key: bytes) -> bytes:
        """Return the value, or raise."""

    @abstractmethod
    async def fill(self, keys: Iterator[bytes]) -> None:
        """Store each key with itself as its value, as cheaply as possible."""

    async def fill_unread(self, keys: Iterator[bytes]) -> None:
        """Store keys as :meth:`fill` does, in batches of any size, because they are never read."""
        await self.fill(keys)


class OttlaStore(Store):
    """A plain write is that of a producer without linger. :meth:`fill` needs Kafka's addresses."""

    async def connect(self) -> None:
        """Create the clients; only the one that is used connects."""
        login = logins.for_ottla(self._login)
        self._keys = Keys(self._topic, bootstrap_servers=self._addresses, **login)
        self._producer = Producer(self._addresses, linger_ms=0, **login)

    async def aclose(self) -> None:
        await self._keys.stop()
        await self._producer.stop()

    async def write(self, key: bytes, value: bytes) -> None:
        await self._producer.start()
        await self._producer.send_and_wait(self._topic, value, key=key)

    async def write_if(self, key: bytes, value: bytes, revision: int | None) -> int:
        offset = ABSENT if revision is None else revision
        return (await self._keys.put(key, value, if_offset=offset)).offset

    async def read(self, key: bytes) -> bytes:
        return (await self._keys.get(key)).value

    async def fill_unread(self, keys: Iterator[bytes]) -> None:
        await self.fill(keys, batch_records=2_000)

    async def fill(self, keys: Iterator[bytes], batch_records: int = FILL_BATCH_RECORDS) -> None:
        errors = []
        producer = confluent_kafka.Producer(
            {
                "bootstrap.servers": ",".join(self._addresses),
                "batch.num.messages": batch_records,
                "linger.ms": 100,
                "delivery.report.only.error": True,
                "on_delivery": lambda error, _: errors.append(error),
            }
        )
        while some := list(islice(keys, 50_000)):  # half of the producer's queue
            for key in some:
                producer.produce(self._topic, key, key, partition=0)
            producer.flush()
            assert not errors, errors[0]


class EtcdStore(Store):
    """Reads are linearizable, which is the default."""

    async def connect(self) -> None:
        host, port = self._addresses[0].split(":")
        self._client = aetcd.Client(host, int(port), options={"grpc.use_local_subchannel_pool": 1})
        self._prefix = self._topic.encode()
        await self._client.connect()

    async def aclose(self) -> None:
        await self._client.close()

    async def write(self, key: bytes, value: bytes) -> None:
        await self._client.put(self._prefix + key, value)

    async def write_if(self, key: bytes, value: bytes, revision: int | None) -> int:
        key, operations = self._prefix + key, self._client.transactions
        holds, responses = await self._client.transaction(
            [operations.mod(key) == (revision or 0)], [operations.put(key, value)], []
        )
        assert holds, f"{key} is not at revision {revision}"
        return responses[0].response_put.header.revision

    async def read(self, key: bytes) -> bytes:
        return (await self._client.get(self._prefix + key)).value

    async def fill(self, keys: Iterator[bytes]) -> None:
        async def write(some: Sequence[bytes]) -> None:
            puts = [self._client.transactions.put(self._prefix + key, key) for key in some]
            await self._client.transaction([], puts, [])

        await _in_batches(keys, write)


class NatsStore(Store):
    """Reads go to the leader, which does not confirm that it still leads."""

    async def connect(self) -> None:
        self._client = await nats.connect(f"nats://{self._addresses[0]}")
        self._bucket = await self._client.jetstream(timeout=60).key_value(self._topic)

    async def aclose(self) -> None:
        await self._client.close()

    async def write(self, key: bytes, value: bytes) -> None:
        await self._bucket.put(key.decode(), value)

    async def write_if(self, key: bytes, value: bytes, revision: int | None) -> int:
        update = partial(self._bucket.update, key.decode(), value, last=revision or 0)
        for _ in range(_NATS_RETRIES_MAX):
            with suppress(nats.js.errors.KeyWrongLastSequenceError):
                return await update()
        return await update()

    async def read(self, key: bytes) -> bytes:
        return (await self._bucket.get(key.decode())).value

    async def fill(self, keys: Iterator[bytes]) -> None:
        async def write(some: Sequence[bytes]) -> None:
            for key in some[:-1]:  # they are stored in order, so one acknowledgement is enough
                await self._client.publish(f"$KV.{self._topic}.{key.decode()}", key)
            await self.write(some[-1], some[-1])

        await _in_batches(keys, write)


async def _in_batches(
    keys: Iterator[bytes], write: Callable[[Sequence[bytes]], Awaitable[None]]
) -> None:
    async def write_some() -> None:
        while some := list(islice(keys, FILL_BATCH_RECORDS)):
            await write(some)

    await asyncio.gather(*(write_some() for _ in range(_FILL_BATCHES_IN_FLIGHT)))
