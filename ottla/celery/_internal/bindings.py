"""The bindings of a virtual host, in a compacted topic.

A record's key is the JSON list of exchange, routing key and queue. Its value is the exchange's
type. Writers never read. Readers compare the topic id and the end offset each time, so a
binding applies to every message that is published after its declaration has returned.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final
from uuid import UUID

import msgspec

from ottla.celery._internal.requests import Bind
from ottla.celery._internal.topics import Topics
from ottla.client.producer.task_producer import TaskProducer
from ottla.client.settings import ProducerSettings, connection_options
from ottla.model.errors import OttlaError, RequestTimedOutError

_POLL_MS: Final = 100
_KEY: Final = msgspec.json.Decoder(tuple[str, str, str])


class Bindings:
    """See above. It belongs to the running event loop."""

    def __init__(self, topics: Topics, settings: ProducerSettings) -> None:
        self._topics = topics
        self._settings = settings
        self._types: dict[tuple[str, str, str], str] = {}
        self._version: tuple[UUID | None, int] = (None, 0)
        """The topic id and the end offset for which ``_types`` holds."""
        self._reading = asyncio.Lock()

    async def write(self, producer: TaskProducer, binding: Bind) -> OttlaError | None:
        """Store or remove a binding; return why a full disk rejects an optional one."""
        topic, partition = await self._topics.shared("bindings")
        await self._topics.ensure_shared("bindings")  # the producer would create it uncompacted
        key = msgspec.json.encode([binding.exchange, binding.routing_key, binding.queue])
        async with self._in_time("stored"):
            value, timing = binding.exchange_type, await producer.timing(None)
            handle = await producer.send(topic, value, key=key, partition=partition, **timing)
            producer.send_soon(handle)
            if binding.is_optional:
                return await producer.wait_unless_disk_is_full(handle)
            await handle
        return None

    async def read(self, exchange: str | None) -> list[tuple[str, str, str, str]]:
        """Return the current bindings of an exchange, or of all."""
        if await self._current_version() != self._version:
            async with self._in_time("read"), self._reading:
                await self._catch_up()
        types = self._types.items()
        return [(*key, kind) for key, kind in types if exchange in {None, key[0]}]

    async def _current_version(self) -> tuple[UUID | None, int]:
        return await self._topics.ensure_shared("bindings"), await self._topics.end_of("bindings")

    @asynccontextmanager
    async def _in_time(self, action: str) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(self._settings.max_block_ms / 1000):
                yield
        except TimeoutError:
            raise RequestTimedOutError(
                f"the bindings could not be {action} within {self._settings.max_block_ms} ms; "
                "check that the brokers are available"
            ) from None

    async def _catch_up(self) -> None:
        from ottla.client.consumer.consumer import Consumer  # noqa: PLC0415 -- few senders read

        topic_id, end_offset = await self._current_version()
        if (topic_id, end_offset) == self._version:
            return
        partition = await self._topics.shared("bindings")
        async with Consumer(
            bootstrap_servers=self._settings.bootstrap_servers,
            auto_offset_reset="earliest",
            **connection_options(self._settings),
        ) as consumer:
            # From the start, because compaction may have removed tombstones since the last time.
            consumer.assign([partition])
            types: dict[tuple[str, str, str], str] = {}
            while (position := await consumer.position(partition)) < end_offset:
                for record in (await consumer.getmany(timeout_ms=_POLL_MS)).get(partition, ()):
                    with suppress(msgspec.DecodeError, UnicodeDecodeError):  # not a binding
                        key = _KEY.decode(record.key or b"")
                        if record.value is None:
                            types.pop(key, None)
                        else:
                            types[key] = record.value.decode()
        self._types, self._version = types, (topic_id, position)
