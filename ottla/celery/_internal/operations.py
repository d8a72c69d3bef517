"""Performs a channel's requests with one producer and one admin client.

kombu repeats a publication that fails with a transient error, as a new record. So once a message
is in the producer, a failure is transient only if the message is certainly not stored.
"""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, assert_never

from ottla.celery._internal import requests
from ottla.celery._internal.bindings import Bindings
from ottla.celery._internal.names import Layout
from ottla.celery._internal.options import warn_once
from ottla.celery._internal.outages import OutageWatch
from ottla.celery._internal.revocations import Revocations
from ottla.celery._internal.topics import Topics
from ottla.client.admin.session import session_of
from ottla.client.clock import monotonic_ms
from ottla.client.errors import BufferFullError, DeliveryTimeoutError
from ottla.client.job_origins import origin_headers
from ottla.client.producer.delivery import RecordHandle, wait_for_outcome
from ottla.client.producer.task_producer import TaskProducer
from ottla.client.settings import (
    connection_options,
)
from ottla.model.errors import (
    GroupIdNotFoundError,
    MessageTooLargeError,
    OttlaError,
    TopicFullError,
    UnsupportedVersionError,
)
from ottla.model.limits import BATCH_BYTES_MAX
from ottla.v1.erasures_pb2 import CheckOriginRequest

if TYPE_CHECKING:
    from ottla.client.admin.admin import Admin

POSTED_BYTES_MAX: Final = 16 * 1024 * 1024
"""Of unconfirmed events and replies: half of the producer's default memory."""

STOP_TIMEOUT_S: Final = 3
"""How long the last events may delay the end of a process."""

_POST_WAIT_S: Final = 1
"""How long an event may delay a process that has no relay to send it in the background."""

_LIMIT_POLL_S: Final = 0.25
_LIMIT_POLLS_MAX: Final = 20
"""Until the brokers and the producer have a queue's new size limit."""


class UnconfirmedError(OttlaError):
    """A publication failed, but its messages may be stored."""


def is_transient(error: OttlaError) -> bool:
    """Return whether kombu may reconnect and repeat the request."""
    return error.retriable or isinstance(error, DeliveryTimeoutError | BufferFullError)


class Operations:
    """See above. It belongs to the running event loop, and connects at its first request.

    With ``disk_timeout_ms``, it sends the tasks of a worker. Its ``delivery_timeout_ms`` outlasts
    an outage, so a full disk needs that shorter one.
    """

    def __init__(
        self, options: Mapping[str, Any], layout: Layout, disk_timeout_ms: int | None = None
    ) -> None:
        self._disk_timeout_ms = disk_timeout_ms
        self._producer = producer = TaskProducer(options)
        self.settings = settings = producer.settings
        self.layout = layout
        self.topics = Topics(producer.admin, settings, layout)
        self._bindings = Bindings(self.topics, settings)
        self.revocations = Revocations(producer.admin)
        self._ping_failed_ms = float("-inf")
        self._outages = OutageWatch(producer, self._ping)
        self._posts: set[asyncio.Task[None]] = set()
        self._posted_bytes = 0
        self._posting = asyncio.Lock()

    async def connect(self) -> None:
        """Connect, unless that is done."""
        await self._producer.start()

    async def stop(self) -> None:
        """Wait briefly for posted messages, and disconnect."""
        if self._posts:
            await asyncio.wait(self._posts, timeout=STOP_TIMEOUT_S)
        unfinished = [*self._posts, *self.revocations.tasks, self._outages.task]
        for task in unfinished:
            task.cancel()
        await asyncio.gather(*unfinished, return_exceptions=True)
        with suppress(TimeoutError):  # no caller waits for what is left
            await asyncio.wait_for(self._producer.stop(), STOP_TIMEOUT_S)

    async def perform(self, request: requests.ClusterRequest) -> object:
        """Return the result that the request's class describes."""
        if isinstance(request, requests.Post):
            if task := self.post(request.message):
                await asyncio.wait([task], timeout=_POST_WAIT_S)
            return None
        if isinstance(request, requests.Ping):
            await (self._ping() if self._producer.is_started else self.connect())
            return None
        await self._producer.start()
        with self._outages.request() as handles:
            if not isinstance(request, requests.Publish):
                return await self._administer(request)
            publish = self._publish_optional if request.is_optional else self._publish
            await publish(request.messages, handles)
            return None

    async def _administer(self, request: requests.AdminRequest) -> object:  # noqa: PLR0911
        match request:
            case requests.Bind():
                return await self._bindings.write(self._producer, request)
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
                return sum([await self._whole_admin().purge_queue(topic) for topic in topics])
            case requests.FindEnd(stream):
                return await self.topics.end_of(stream)
            case requests.IsErased(origin):
                return await self._is_erased(origin)
            case _:
                assert_never(request)

    async def _is_erased(self, origin: bytes) -> bool:
        session, request = session_of(self._producer.admin), CheckOriginRequest(origin=origin)
        with suppress(UnsupportedVersionError):  # brokers of 0.8.0
            response = await session.call_any(lambda to: to.erasures.CheckOrigin, request)
            return bool(response.erased)
        return False

    def _whole_admin(self) -> Admin:
        from ottla.client.admin.admin import Admin  # noqa: PLC0415 -- senders do not need it

        admin = Admin(self.settings.bootstrap_servers, **connection_options(self.settings))
        admin._session = session_of(self._producer.admin)  # noqa: SLF001
        return admin

    async def _ping(self) -> None:
        """In a known outage it waits half as long, so that Celery's retries fit into a request."""
        timeout_ms = self.settings.connect_timeout_ms
        is_known = self._ping_failed_ms + timeout_ms > monotonic_ms()
        metadata = session_of(self._producer.admin).metadata
        try:
            await metadata.connect(timeout_ms // 2 if is_known else timeout_ms)
        except OttlaError:
            self._ping_failed_ms = monotonic_ms()
            raise

    async def _count_consumers(self, queue: str) -> int:
        for topic in (await self.topics.existing(queue, [0])).values():
            with suppress(GroupIdNotFoundError):
                return len((await self._whole_admin().describe_queue(topic)).members)
        return 0

    async def _publish(
        self, messages: list[requests.Outgoing], handles: list[RecordHandle]
    ) -> None:
        records = [(await self._topic(message), message) for message in messages]
        if self._disk_timeout_ms is not None and len(records) == 1:
            await self._pass_on(records, handles)
        else:
            await self._store_with_ids(records, handles)

    async def _pass_on(
        self, records: list[tuple[str, requests.Outgoing]], handles: list[RecordHandle]
    ) -> None:
        """The task may carry results, for which its queue was not made."""
        ((topic, message),) = records
        for _ in range(_LIMIT_POLLS_MAX):
            try:
                return await self._store_with_ids(records, handles)
            except MessageTooLargeError:
                fits = (
                    isinstance(message, requests.ToQueue) and len(message.value) < BATCH_BYTES_MAX
                )
                if not (fits and await self.topics.allow_large_tasks(topic)):
                    raise
            handles.clear()
            await asyncio.sleep(_LIMIT_POLL_S)
        return await self._store_with_ids(records, handles)

    async def _store_with_ids(
        self, records: list[tuple[str, requests.Outgoing]], handles: list[RecordHandle]
    ) -> None:
        if any(isinstance(each, requests.ToQueue) and each.task_id for _, each in records):
            async with self.revocations.without_used_ids(records) as checked:
                await self._store(checked, handles)
        else:
            await self._store(records, handles)

    async def _publish_optional(
        self, messages: list[requests.Outgoing], handles: list[RecordHandle]
    ) -> None:
        for message in messages:
            handles.append(await _send(self._producer, await self._topic(message), message))
            self._producer.send_soon(handles[-1])
            await self._producer.wait_unless_disk_is_full(handles[-1])

    async def _store(
        self, records: list[tuple[str, requests.Outgoing]], handles: list[RecordHandle]
    ) -> None:
        try:
            for each in records:
                handles.append(await _send(self._producer, *each))
                self._producer.send_soon(handles[-1])
            for index, (topic, message) in enumerate(records):
                try:
                    if self._disk_timeout_ms is not None:
                        await self._producer.wait_for_disk(handles[index], self._disk_timeout_ms)
                    await handles[index]
                except TopicFullError:
                    if not (isinstance(message, requests.ToQueue) and message.is_from_task):
                        raise
                    # Celery would drop the rest of a chain. A scheduled record waits for space.
                    handles[index] = await self._producer.send(
                        topic, message.value, headers=_headers(message), delay=0
                    )
                    await handles[index]
        except OttlaError as error:
            for handle in handles:
                await wait_for_outcome(handle)
            is_rejected = len(records) == 1 and not is_transient(error)
            if not is_rejected and any(handle.batch.was_sent for handle in handles):
                raise unconfirmed(error) from error
            raise

    async def _topic(self, message: requests.Outgoing) -> str:
        if isinstance(message, requests.ToQueue):
            topic = await self.topics.of_queue(message.queue, message.step)
        else:
            topic = (await self.topics.shared(message.stream)).topic
        await self._producer.partitions_for(topic)
        return topic

    def post(self, message: requests.ToStream) -> asyncio.Task[None] | None:
        """Send a message in the background, or drop it."""
        if self._posted_bytes > POSTED_BYTES_MAX:
            warn_once(f"{message.stream} are dropped while the brokers do not confirm earlier ones")
            return None
        self._posted_bytes += len(message.value)
        task = asyncio.create_task(self._send_posted(message))
        self._posts.add(task)
        task.add_done_callback(self._posts.discard)
        return task

    async def _send_posted(self, message: requests.ToStream) -> None:
        try:
            async with self._posting:  # keeps them in order
                await self.connect()
                handle = await _send(self._producer, await self._topic(message), message)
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


async def _send(producer: TaskProducer, topic: str, message: requests.Outgoing) -> RecordHandle:
    if isinstance(message, requests.ToStream):
        timing = await producer.timing(None)
        headers = origin_headers(message.origins)
        return await producer.send(
            topic, message.value, key=message.key, headers=headers, partition=0, **timing
        )
    timing = await producer.timing(message.due_ms)
    return await producer.send(
        topic, message.value, headers=_headers(message), schedule_id=message.task_id, **timing
    )


def _headers(message: requests.ToQueue) -> list[tuple[str, bytes]]:
    return [message.header] if message.header else []
