"""The asyncio client of a topic of task results, which keeps the topic fit for what it writes.

A write creates the topic, and extends its retention to the lifetime of the record. So applications
can share a topic, and a read changes nothing. The topic is not compacted, because chords and
progress reports are histories.
"""

import asyncio
import logging
import math
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import Final

from ottla.client import slow_links
from ottla.client.admin.session import AdminSession
from ottla.client.admin.topic_creation import MissingTopicError, ensure_topic
from ottla.client.admin.topics import TopicAdmin
from ottla.client.admin.values import NewTopic
from ottla.client.broken_paths import with_remedy
from ottla.client.clock import monotonic_ms
from ottla.client.keys.keys import Keys
from ottla.client.keys.session import LAST_WORD_MS
from ottla.client.result_records import UNLIMITED_RECORDS_KEPT_MS
from ottla.client.settings import DAY_MS, ConnectionSettings, connection_options
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import (
    OttlaError,
    RequestTimedOutError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.limits import MIB

_log = logging.getLogger("ottla.client.results")

_RECORD_BYTES_MAX: Final = 16 * MIB

RETENTION_MIN_MS: Final = 3_600_000
"""Time for other writers to extend it. Workers free the space of shorter lifetimes earlier."""

_CHECK_INTERVAL_MS: Final = 600_000
"""A writer checks the retention again, because two concurrent extensions can leave the shorter."""

_RETRY_DELAY_S: Final = 0.5


class ResultTopic:
    """The asyncio client of a topic of task results.

    It belongs to the running event loop, and connects at its first use.
    """

    def __init__(
        self, name: str, settings: ConnectionSettings, timeout_ms: int, *, may_create: bool
    ) -> None:
        options = connection_options(settings)
        options["request_timeout_ms"] = timeout_ms
        self._keys = Keys(name, settings.bootstrap_servers, **options)
        self.name = name
        self._settings = settings
        self._may_create = may_create
        self._ensured_ms: float = RETENTION_MIN_MS
        self._checked_ms = monotonic_ms()
        self._preparing = asyncio.Lock()

    async def stop(self) -> None:
        """Disconnect."""
        await self._keys.stop()

    async def read[T](self, work: Callable[[Keys], Awaitable[T]], timeout_ms: float) -> T | None:
        """Return the result of ``work``, or ``None`` if nobody has created the topic yet."""

        async def attempt() -> T | None:
            try:
                return await work(self._keys)
            except UnknownTopicOrPartitionError:
                if self._may_create:
                    return None
                async with self.admin() as admin:
                    await ensure_topic(
                        admin, self._new(UNLIMITED_RECORDS_KEPT_MS), may_create=False
                    )
                raise

        return await self._repeat(attempt, timeout_ms)

    async def write[T](
        self, work: Callable[[Keys], Awaitable[T]], timeout_ms: float, kept_ms: float
    ) -> T:
        """Return the result of ``work``, whose records must be kept for ``kept_ms``."""

        async def attempt() -> T:
            await self._prepare(kept_ms)
            try:
                return await work(self._keys)
            except UnknownTopicOrPartitionError:
                self._ensured_ms = -1  # below every lifetime, so the next attempt creates the topic
                raise

        return await self._repeat(attempt, timeout_ms)

    @asynccontextmanager
    async def admin(self) -> AsyncIterator[TopicAdmin]:
        """Yield an admin client. It is rarely needed, so it has no lasting connection."""
        admin = TopicAdmin()
        admin._session = session = await AdminSession.start(self._settings)  # noqa: SLF001
        try:
            yield admin
        finally:
            await session.stop()

    async def _repeat[T](self, attempt: Callable[[], Awaitable[T]], timeout_ms: float) -> T:
        """Repeat an attempt, but only after errors with which nothing was written."""
        cause: OttlaError | None = None
        with suppress(TimeoutError):
            async with slow_links.timeout((timeout_ms + LAST_WORD_MS) / 1000):
                while True:
                    try:
                        return await attempt()
                    except OttlaError as error:
                        if not (error.retriable or isinstance(error, UnknownTopicOrPartitionError)):
                            raise
                        delay_s, cause = _RETRY_DELAY_S if cause else 0, error
                    await asyncio.sleep(delay_s)
        reason = f" ({cause})" if cause else ""
        raise RequestTimedOutError(
            f"the results in topic {self.name} were unavailable for {timeout_ms / 1000:.0f} s"
            f"{with_remedy(str(reason), 'check that the brokers are running')}"
        ) from cause

    async def _prepare(self, kept_ms: float) -> None:
        if monotonic_ms() - self._checked_ms > _CHECK_INTERVAL_MS:
            self._ensured_ms = min(self._ensured_ms, RETENTION_MIN_MS)
        if kept_ms <= self._ensured_ms:
            return
        async with self._preparing:
            if kept_ms > self._ensured_ms:
                retention_ms = max(RETENTION_MIN_MS, kept_ms)
                async with self.admin() as admin:
                    await self._create(admin, retention_ms)
                    await self._extend(admin, retention_ms)
                self._ensured_ms, self._checked_ms = retention_ms, monotonic_ms()

    async def _create(self, admin: TopicAdmin, retention_ms: float) -> None:
        """A user who cannot extend the retention later needs enough for a chord from the start."""
        lasting = self._new(max(retention_ms, UNLIMITED_RECORDS_KEPT_MS))
        try:
            await ensure_topic(admin, lasting, may_create=False)
        except MissingTopicError:
            if not self._may_create:
                raise
            topic = self._new(retention_ms) if await self._may_alter(admin) else lasting
            await ensure_topic(admin, topic, may_create=True)

    async def _may_alter(self, admin: TopicAdmin) -> bool:
        changes = {ConfigResource.topic(self.name): [ConfigChange("retention.ms", "-1")]}
        try:
            with suppress(UnknownTopicOrPartitionError):
                await admin.describe_configs(list(changes))
            with suppress(UnknownTopicOrPartitionError):
                await admin.alter_configs(changes, validate_only=True)
        except TopicAuthorizationError:
            return False
        return True

    async def _extend(self, admin: TopicAdmin, retention_ms: float) -> None:
        resource, text = ConfigResource.topic(self.name), _retention_text(retention_ms)
        is_too_short = retention_ms > UNLIMITED_RECORDS_KEPT_MS  # as far as is known
        try:
            (entry,) = (await admin.describe_configs([resource], keys=["retention.ms"]))[resource]
            # A negative retention is endless, and so is never too short.
            if is_too_short := 0 <= int(entry.value) < retention_ms:
                await admin.alter_configs({resource: [ConfigChange("retention.ms", text)]})
        except TopicAuthorizationError as error:
            if is_too_short:
                _log.warning(
                    "results and chords expire early unless topic %s has retention.ms=%s, which "
                    "this user cannot ensure: %s",
                    *(self.name, text, error),
                )

    def _new(self, retention_ms: float) -> NewTopic:
        configs = {
            "key.index": "true",
            "cleanup.policy": "delete",
            "retention.ms": _retention_text(retention_ms),
            "segment.ms": str(int(min(DAY_MS, retention_ms / 4))),
            "max.message.bytes": str(_RECORD_BYTES_MAX),
        }
        return NewTopic(self.name, 1, configs=configs)


def _retention_text(retention_ms: float) -> str:
    return "-1" if math.isinf(retention_ms) else str(math.ceil(retention_ms))
