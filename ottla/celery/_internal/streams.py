"""Reads the topics of transient messages, in the relay.

A broadcast goes straight to the channel that subscribed. A reply is kept until a channel takes it,
because Celery declares a reply queue on one connection, and reads it on several others.
"""

import asyncio
import logging
from collections import OrderedDict, deque
from collections.abc import Callable
from typing import Final, assert_never

from ottla.celery._internal import requests
from ottla.celery._internal.names import Stream
from ottla.celery._internal.operations import Operations
from ottla.celery._internal.options import warn_once
from ottla.client.consumer.consumer import Consumer
from ottla.client.settings import connection_options
from ottla.model.errors import OttlaError

_log = logging.getLogger("ottla.celery")

REPLY_BYTES_MAX: Final = 128 * 1024 * 1024
"""Of replies that nobody has taken, such as results that an application never asks for."""

REPLY_QUEUES_MAX: Final = 100_000
"""``rpc://`` has one for each thread or greenlet, and never deletes it."""

_RETRY_S: Final = 2


async def follow(
    operations: Operations, stream: Stream, offset: int, received: Callable[[str, bytes], None]
) -> None:
    """Pass on the key and value of every message from an offset on, until cancelled."""
    settings, reported = operations.settings, ""
    while True:
        try:
            await operations.connect()
            partition = await operations.topics.shared(stream)
            async with Consumer(
                bootstrap_servers=settings.bootstrap_servers,
                **connection_options(settings),
            ) as consumer:
                consumer.assign([partition])
                consumer.seek(partition, offset)
                async for record in consumer:
                    offset = record.offset + 1
                    received((record.key or b"").decode(errors="replace"), record.value or b"")
        except OttlaError as error:
            if error.name != reported:
                topic = operations.layout.shared_topic(stream)
                _log.warning("topic %s cannot be read; retrying: %s", topic, error)
            reported = error.name
            await asyncio.sleep(_RETRY_S)


class Replies:
    """The reply queues of one process and layout. It belongs to the running event loop."""

    def __init__(self, operations: Operations) -> None:
        self._operations = operations
        self._queues: OrderedDict[tuple[Stream, str], deque[bytes]] = OrderedDict()
        """Starting with the queue that was used longest ago."""
        self._bytes = 0
        self._readers: dict[Stream, asyncio.Task[None]] = {}
        self._opening = asyncio.Lock()
        self.listeners: dict[tuple[Stream, str], set[Callable[[], None]]] = {}
        """Each is called once, when its queue has a message."""

    async def perform(self, request: requests.ReplyRequest) -> object:
        """Return the result that the request's class describes."""
        match request:
            case requests.OpenReplies(stream, key):
                return len(await self._open(stream, key))
            case requests.TakeReply(stream, key):
                if not (kept := self._queues.get((stream, key))):
                    return None
                self._bytes -= len(kept[0])
                return kept.popleft()
            case requests.ReturnReply(message):
                self._keep(message.stream, message.key, message.value, is_first=True)
                return None
            case requests.CloseReplies(stream, key):
                count = self._discard((stream, key))
                if stream in self._readers and all(each != stream for each, _ in self._queues):
                    self._readers.pop(stream).cancel()
                return count
            case _:
                assert_never(request)

    def listen(self, stream: Stream, key: str, listener: Callable[[], None]) -> None:
        """Call a function once, as soon as a queue has a message."""
        if self._queues.get((stream, key)):
            listener()
        else:
            self.listeners.setdefault((stream, key), set()).add(listener)

    async def stop(self) -> None:
        """Stop reading."""
        for task in self._readers.values():
            task.cancel()
        await asyncio.gather(*self._readers.values(), return_exceptions=True)

    async def _open(self, stream: Stream, key: str) -> deque[bytes]:
        if stream not in self._readers:
            await self._operations.connect()
            async with self._opening:
                if stream not in self._readers:
                    offset = await self._operations.topics.end_of(stream)
                    self._readers[stream] = asyncio.create_task(
                        follow(
                            self._operations, stream, offset, lambda *it: self._keep(stream, *it)
                        )
                    )
        kept = self._queues.setdefault((stream, key), deque())
        self._queues.move_to_end((stream, key))
        if len(self._queues) > REPLY_QUEUES_MAX and self._discard(next(iter(self._queues))):
            warn_once(f"unread results of all but the last {REPLY_QUEUES_MAX} threads are dropped")
        return kept

    def _keep(self, stream: Stream, key: str, value: bytes, *, is_first: bool = False) -> None:
        if (kept := self._queues.get((stream, key))) is None:
            return
        (kept.appendleft if is_first else kept.append)(value)
        self._bytes += len(value)
        for listener in self.listeners.pop((stream, key), ()):
            listener()
        for oldest in self._queues.values() if self._bytes > REPLY_BYTES_MAX else ():
            while oldest and self._bytes > REPLY_BYTES_MAX:
                self._bytes -= len(oldest.popleft())
            if self._bytes <= REPLY_BYTES_MAX:
                warn_once(
                    f"the oldest results are dropped, because more than {REPLY_BYTES_MAX} bytes "
                    "are unread; set ignore_result for tasks whose results are not read"
                )
                return

    def _discard(self, queue: tuple[Stream, str]) -> int:
        kept = self._queues.pop(queue, ())
        self.listeners.pop(queue, None)
        self._bytes -= sum(map(len, kept))
        return len(kept)
