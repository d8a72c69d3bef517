"""Performs a channel's requests with one producer and one admin client.

kombu repeats a publication that fails with a transient error, as a new record. So once a message
is in the producer, a failure is transient only if the message is certainly not stored.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final, TypeVar, assert_never

from ottla.celery._internal import requests
from ottla.celery._internal.bindings import Bindings
from ottla.celery._internal.names import Layout
from ottla.celery._internal.options import warn_once
from ottla.celery._internal.revocations import Revocations
from ottla.celery._internal.topics import Topics
from ottla.client.admin.admin import Admin
from ottla.client.admin.session import session_of
from ottla.client.errors import BufferFullError, DeliveryTimeoutError
from ottla.client.producer.producer import Producer
from ottla.client.settings import (
    BOOTSTRAP_DEFAULT,
    ProducerSettings,
    connection_options,
    read_settings,
)
from ottla.model.errors import GroupIdNotFoundError, OttlaError
from ottla.runtime.futures import shield

POSTED_BYTES_MAX: Final = 16 * 1024 * 1024
"""Of unconfirmed events and replies: half of the producer's default memory."""

STOP_TIMEOUT_S: Final = 3
"""How long the last events may delay the end of a process."""

_STALLED_S: Final = 2
"""If a publication takes longer, further ones first check that any broker responds."""


_Sent = TypeVar("_Sent")


class UnconfirmedError(OttlaError):
    """A publication failed, but its messages may be stored."""


def is_transient(error: OttlaError) -> bool:
    """Return whether kombu may reconnect and repeat the request."""
    return error.retriable or isinstance(error, DeliveryTimeoutError | BufferFullError)


class Operations:
    """See above. It belongs to the running event loop, and connects at its first request."""

    def __init__(self, options: Mapping[str, Any], layout: Layout) -> None:
        self.settings = settings = read_settings(ProducerSettings, BOOTSTRAP_DEFAULT, options)
        self.layout = layout
        self._options = options
        self._admin = Admin(settings.bootstrap_servers, **connection_options(settings))
        self.topics = Topics(self._admin, settings, layout)
        self._bindings = Bindings(self.topics, settings)
        self.revocations = Revocations(self._admin)
        self._producer: Producer | None = None
        self._connecting: asyncio.Task[Producer] | None = None
        self._loop = asyncio.get_running_loop()
        self._unanswered_since_s: float | None = None
        self._posts: set[asyncio.Task[None]] = set()
        self._posted_bytes = 0
        self._posting = asyncio.Lock()

    async def connect(self) -> Producer:
        """Connect, unless that is done. Concurrent calls share one attempt."""
        if self._producer is not None:
            return self._producer
        if self._connecting is None or self._connecting.done():
            self._connecting = asyncio.create_task(self._connect())
        return await shield(self._connecting)

    async def stop(self) -> None:
        """Wait briefly for posted messages, and disconnect."""
        if self._posts:
            await asyncio.wait(self._posts, timeout=STOP_TIMEOUT_S)
        unfinished = [*self._posts, *self.revocations.tasks, *filter(None, [self._connecting])]
        for task in unfinished:
            task.cancel()
        await asyncio.gather(*unfinished, return_exceptions=True)
        if self._producer is not None:
            with suppress(TimeoutError):  # no caller waits for what is left
                await asyncio.wait_for(self._producer.stop(), STOP_TIMEOUT_S)
        await self._admin.stop()

    async def perform(self, request: requests.ClusterRequest) -> object:  # noqa: C901, PLR0911, PLR0912
        """Return the result that the request's class describes."""
        if isinstance(request, requests.Post):
            self._post(request.message)
            return None
        was_connected = self._producer is not None
        producer = self._producer or await self.connect()
        match request:
            case requests.Publish(messages):
                await self._publish(producer, messages)
            case requests.Ping():
                if was_connected:
                    await self._ping()
            case requests.Bind():
                await self._bindings.write(producer, request)
            case requests.ListBindings(exchange):
                return await self._bindings.read(exchange)
            case requests.Exists(queue, creates):
                if creates:
                    await self.topics.of_queue(queue)
                return bool(await self.topics.existing(queue))
            case requests.CountMessages(queue):
                topics = (await self.topics.existing(queue)).values()
                return sum(
                    each.waiting + each.retrying for each in await self.topics.partitions(topics)
                )
            case requests.CountConsumers(queue):
                return await self._count_consumers(queue)
            case requests.Purge(queue):
                topics = (await self.topics.existing(queue)).values()
                return sum([await self._admin.purge_queue(topic) for topic in topics])
            case requests.FindEnd(stream):
                return await self.topics.end_of(stream)
            case _:
                assert_never(request)
        return None

    def publish_now(
        self, message: requests.ToQueue, done: Callable[[OttlaError | None], None]
    ) -> bool:
        """Publish without a coroutine, which costs more than the record itself.

        Return ``False`` if the message needs :meth:`perform`. Otherwise ``done`` gets the outcome.
        """
        topic = self.topics.known(message.queue, message.step)
        if self._producer is None or topic is None or message.due_ms or self._is_stalled():
            return False
        try:
            handle = self._producer.send_nowait(topic, message.value)
        except OttlaError:
            return False

        def settled(_: object) -> None:
            if (error := handle.exception()) is None:
                self._unanswered_since_s = None
            done(unconfirmed(error) if error and is_transient(error) else error)

        self._unanswered_since_s = self._unanswered_since_s or self._loop.time()
        handle.add_done_callback(settled)
        return True

    def _is_stalled(self) -> bool:
        since_s = self._unanswered_since_s
        return since_s is not None and self._loop.time() - since_s > _STALLED_S

    async def _connect(self) -> Producer:
        await self._admin.start()
        producer = Producer(**self._options)
        await producer.start()
        self._producer = producer
        return producer

    async def _ping(self) -> None:
        await session_of(self._admin).metadata.connect()

    async def _count_consumers(self, queue: str) -> int:
        for topic in (await self.topics.existing(queue, [0])).values():
            with suppress(GroupIdNotFoundError):
                return len((await self._admin.describe_queue(topic)).members)
        return 0

    async def _publish(self, producer: Producer, messages: list[requests.Outgoing]) -> None:
        if self._is_stalled():
            await self._ping()
        topics = [await self._topic(producer, message) for message in messages]
        records = list(zip(topics, messages, strict=True))
        self._unanswered_since_s = self._unanswered_since_s or self._loop.time()
        if any(isinstance(each, requests.ToQueue) and each.task_id for each in messages):
            async with self.revocations.without_used_ids(records) as checked:
                await self._store(producer, checked)
        else:
            await self._store(producer, records)
        self._unanswered_since_s = None

    async def _store(
        self, producer: Producer, records: list[tuple[str, requests.Outgoing]]
    ) -> None:
        *earlier, last = records
        try:
            handles = [await _send(producer.send, *each) for each in earlier]
            await _send(producer.send_and_wait, *last)  # which does not linger
            for handle in handles:
                await handle
        except OttlaError as error:
            if earlier or (is_transient(error) and not isinstance(error, BufferFullError)):
                raise unconfirmed(error) from error
            raise

    async def _topic(self, producer: Producer, message: requests.Outgoing) -> str:
        if isinstance(message, requests.ToQueue):
            topic = await self.topics.of_queue(message.queue, message.step)
        else:
            topic = (await self.topics.shared(message.stream)).topic
        await producer.partitions_for(topic)
        return topic

    def _post(self, message: requests.ToStream) -> None:
        if self._posted_bytes > POSTED_BYTES_MAX:
            warn_once(f"{message.stream} are dropped while the brokers do not confirm earlier ones")
            return
        self._posted_bytes += len(message.value)
        task = asyncio.create_task(self._send_posted(message))
        self._posts.add(task)
        task.add_done_callback(self._posts.discard)

    async def _send_posted(self, message: requests.ToStream) -> None:
        try:
            async with self._posting:  # keeps them in order
                producer = await self.connect()
                handle = await _send(producer.send, await self._topic(producer, message), message)
            await handle
        except OttlaError as error:
            topic = self.layout.shared_topic(message.stream)
            reason = error.name if is_transient(error) else error
            warn_once(f"{message.stream} are dropped while topic {topic} is not writable: {reason}")
        finally:
            self._posted_bytes -= len(message.value)


def unconfirmed(error: OttlaError) -> UnconfirmedError:
    """Return the error for a publication that failed after it was sent."""
    return UnconfirmedError(
        f"the publication was not confirmed, but may be stored, so it is not repeated "
        f"({error}); send it again only if a duplicate is acceptable"
    )


def _send(send: Callable[..., _Sent], topic: str, message: requests.Outgoing) -> _Sent:
    if isinstance(message, requests.ToStream):
        return send(topic, message.value, key=message.key, partition=0)
    return send(topic, message.value, not_before=message.due_ms, schedule_id=message.task_id)
