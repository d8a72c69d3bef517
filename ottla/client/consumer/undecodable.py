"""Skips or puts aside the records that a consumer cannot deserialize.

A partition waits at such a record until it is safe: the dead-letter topic has acknowledged its
copy, and the application's callback has returned. Only then does the position, and so any commit,
pass it. If either fails, the application gets the error, and the next call retries. A crash in
between repeats the copy.
"""

import inspect
import logging
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from ottla.client.errors import DeserializationError, RecordsFailedError
from ottla.client.settings import ConsumerSettings, connection_options
from ottla.model import dead_letters
from ottla.model.errors import InvalidTopicError, OttlaError
from ottla.model.limits import REQUEST_BYTES_MAX
from ottla.model.queues import DEAD_LETTER_DEFAULTS

if TYPE_CHECKING:
    from ottla.client.producer.producer import Producer

_log = logging.getLogger(__name__)

CAUSE_CHARACTERS_MAX: Final = 1_000
"""An exception may quote the whole record."""


class UndecodableRecords:
    """Applies ``dead_letter_topic`` and ``on_deserialization_error``."""

    def __init__(self, settings: ConsumerSettings) -> None:
        self._settings = settings
        self._producer: Producer | None = None

    async def handle(self, error: DeserializationError, topic_id: bytes) -> None:
        """Return when the record of ``error``, of the topic with this id, may be committed."""
        topic, callback = self._settings.dead_letter_topic, self._settings.on_deserialization_error
        cause = repr(error.__cause__)[:CAUSE_CHARACTERS_MAX]
        if topic is not None:
            try:
                await self._copy(error, topic_id, topic, cause)
            except OttlaError as failure:
                raise DeserializationError(
                    f"the record of {error.topic_partition} at offset {error.offset} cannot be "
                    f"deserialized ({cause}), and copying it to {topic} failed: {failure}",
                    topic_partition=error.topic_partition,
                    offset=error.offset,
                    record=error.record,
                ) from failure
        if not callable(callback):
            done = "skipped" if topic is None else f"copied to {topic}"
            _log.warning(
                "%s offset %d was %s: %s", error.topic_partition, error.offset, done, cause
            )
        elif inspect.isawaitable(result := callback(error)):
            await result

    async def stop(self) -> None:
        """Disconnect."""
        producer, self._producer = self._producer, None
        if producer is not None:
            with suppress(RecordsFailedError):  # the record of an unfinished copy is read again
                await producer.stop()

    async def _copy(
        self, error: DeserializationError, topic_id: bytes, topic: str, cause: str
    ) -> None:
        record = error.record
        assert record is not None, "the reader attaches it"
        if record.topic == topic:
            raise InvalidTopicError("the consumer would read the copy again; use another topic")
        headers = [
            *dead_letters.own_headers(record.headers),
            (dead_letters.TOPIC, record.topic.encode()),
            (dead_letters.PARTITION, b"%d" % record.partition),
            (dead_letters.OFFSET, b"%d" % record.offset),
            (dead_letters.TIMESTAMP, b"%d" % record.timestamp_ms),
            (dead_letters.GROUP, (self._settings.group_id or "").encode()),
            (dead_letters.MESSAGE, cause.encode(errors="replace")),
            (dead_letters.TOPIC_ID, topic_id.hex().encode()),
        ]
        producer = await self._started_producer(topic)
        try:
            await producer.send_and_wait(topic, record.value, key=record.key, headers=headers)
        except OttlaError:
            await self.stop()  # it may have failed permanently
            raise

    async def _started_producer(self, topic: str) -> Producer:
        from ottla.client.producer.producer import Producer  # noqa: PLC0415 -- rarely needed

        if self._producer is None:
            await self._create_topic(topic)
            self._producer = Producer(
                self._settings.bootstrap_servers,
                buffer_memory=REQUEST_BYTES_MAX,
                delivery_timeout_ms=2 * self._settings.request_timeout_ms,
                linger_ms=0,
                allow_auto_create_topics=False,
                **connection_options(self._settings),
            )
        await self._producer.start()
        return self._producer

    async def _create_topic(self, name: str) -> None:
        """Create the dead-letter topic if it is missing, with the settings of a queue's."""
        from ottla.client.admin.admin import Admin  # noqa: PLC0415 -- rarely needed
        from ottla.client.admin.topic_creation import ensure_topic  # noqa: PLC0415
        from ottla.client.admin.values import NewTopic  # noqa: PLC0415

        settings = self._settings
        async with Admin(settings.bootstrap_servers, **connection_options(settings)) as admin:
            await ensure_topic(admin, NewTopic(name, 1, 0, DEAD_LETTER_DEFAULTS), may_create=True)
