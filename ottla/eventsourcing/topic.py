"""The topic of a recorder: its creation, its keys, and its records in order.

All calls use :mod:`ottla.client.sockets`, so threads, greenlets and forks can share an application.
"""

import asyncio
import weakref
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, Final

from eventsourcing.persistence import DataError, InterfaceError, OperationalError, ProgrammingError

from ottla.client import LATEST, Admin, ConfigResource, NewTopic
from ottla.client.admin.raw_fetch import fetch_raw
from ottla.client.admin.session import session_of
from ottla.client.backoff import Retries
from ottla.client.blocking import Keys
from ottla.client.errors import ClientClosedError
from ottla.client.routing import leaders_in
from ottla.client.sockets.local_client import LocalClient
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.model import errors
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB, MIB
from ottla.v1.log_pb2 import FetchPartition

_SETTINGS: Final = {
    "key.index": "true",
    "cleanup.policy": "delete",
    "retention.ms": "-1",
    "retention.bytes": "-1",
}

SNAPSHOT_SETTINGS: Final = {"max.message.bytes": str(16 * MIB)}
"""A snapshot has a whole aggregate, which may be much larger than any of its events."""

_FETCH_BYTES: Final = 64 * KIB
"""Small, because the library's followers select ten notifications at a time."""

_WAIT_MS: Final = 500
"""How long a fetch waits for a record, and so how long a stopped subscription may still block."""


@contextmanager
def persistence_errors() -> Iterator[None]:
    """Raise Ottla's errors as the library's. An unknown outcome is an ``OperationalError``."""
    try:
        yield
    except ClientClosedError as error:
        raise InterfaceError(str(error)) from error
    except (errors.MessageTooLargeError, errors.InvalidRequestError) as error:
        raise DataError(str(error)) from error
    except (errors.InvalidConfigError, errors.InvalidTopicError) as error:
        raise ProgrammingError(str(error)) from error
    except errors.OttlaError as error:
        raise OperationalError(str(error)) from error


class EventTopic:
    """A topic with one partition and a key index, which keeps every record."""

    def __init__(self, name: str, options: Mapping[str, Any]) -> None:
        self.name = name
        self.keys = Keys(name, **options)
        self._partition = TopicPartition(name, 0)
        self._client = LocalClient(lambda: (Admin(**options), asyncio.Lock()))
        self._is_closed = False
        # The garbage collector would otherwise finalize the loop and its sockets in any order.
        weakref.finalize(self, self._client.stop).atexit = False

    def prepare(self, defaults: Mapping[str, str], *, may_create: bool) -> None:
        """Create the topic if it is missing, and reject one that could lose or reorder events.

        ``defaults`` has further settings for a new topic.
        """
        try:
            found = self._call(self._describe)
        except errors.UnknownTopicOrPartitionError:
            if not may_create:
                raise self._unsuitable("does not exist") from None
            wanted = NewTopic(self.name, partitions=1, configs={**defaults, **_SETTINGS})
            with suppress(errors.TopicAlreadyExistsError):  # by another process of the application
                self._call(Admin.create_topics, [wanted])
            return
        for setting, value in {"partitions": "1", **_SETTINGS}.items():
            if found.get(setting, value) != value:
                raise self._unsuitable(f"has {setting}={found[setting]}")

    def end_offset(self) -> int:
        """Return the offset after the last committed record."""
        return self._call(Admin.list_offsets, {self._partition: LATEST})[self._partition].offset

    def fetch(self, offset: int) -> tuple[Iterator[Record], int]:
        """Return some records from an offset on, and the offset at which to continue."""
        batches, next_offset = self._call(self._fetch, offset)
        records = (each for batch in split_batches(batches) for each in iterate_records(batch))
        return (each for each in records if each.offset >= offset), next_offset

    def read(self, offset: int, end_offset: int) -> Iterator[Record]:
        """Yield a range of committed records."""
        while offset < end_offset:
            records, offset = self.fetch(offset)
            yield from (each for each in records if each.offset < end_offset)

    def close(self) -> None:
        """Disconnect."""
        self._is_closed = True
        self.keys.close()
        self._client.stop()

    def _unsuitable(self, reason: str) -> ProgrammingError:
        settings = ", ".join(f"{setting}={value}" for setting, value in _SETTINGS.items())
        return ProgrammingError(
            f"topic {self.name} {reason}; provide it with one partition and {settings}, or select "
            "another with OTTLA_TOPIC_PREFIX"
        )

    def _call[Result](self, work: Callable[..., Awaitable[Result]], *arguments: object) -> Result:
        async def connected(client: tuple[Admin, asyncio.Lock]) -> Result:
            admin, starting = client
            async with starting:
                await admin.start()
            return await work(admin, *arguments)

        if self._is_closed:
            raise ClientClosedError("the application was closed; create a new one")
        return self._client.call(connected)

    async def _describe(self, admin: Admin) -> dict[str, str]:
        (topic,) = await admin.describe_topics([self.name])
        found = {"partitions": str(len(topic.partitions))}
        with suppress(errors.TopicAuthorizationError):  # the rights to read and write are enough
            resource = ConfigResource.topic(self.name)
            entries = (await admin.describe_configs([resource]))[resource]
            found |= {"key.index": "false"} | {entry.key: entry.value for entry in entries}
        return found

    async def _fetch(self, admin: Admin, offset: int) -> tuple[memoryview, int]:
        session = session_of(admin)
        timeout_ms = session.settings.request_timeout_ms
        wanted = FetchPartition(topic=self.name, offset=offset, max_bytes=_FETCH_BYTES)
        retries = Retries(session.connections, timeout_ms)
        await session.metadata.topic(self.name, timeout_ms=timeout_ms)
        while True:
            leader = leaders_in(session.metadata.snapshot, [self._partition])[self._partition]
            try:
                if isinstance(leader, errors.OttlaError):
                    raise leader
                batches, found = await fetch_raw(session, leader, wanted, max_wait_ms=_WAIT_MS)
            except errors.OttlaError as error:
                await retries.wait_or_raise(error)
                await session.metadata.renew()
            else:
                return batches, found.next_offset
