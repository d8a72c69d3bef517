"""Turns a record with a delay or a due time into a request to ``__scheduled_records``.

Requests for all topics share batches, and one invalid record fails its batch. So each request is
checked here first, with the broker's own rules.
"""

import math
import time
from datetime import datetime, timedelta
from typing import NamedTuple

from ottla.client.producer.accumulator import TopicQueues
from ottla.client.producer.delivery import RecordHandle
from ottla.client.producer.session import ProducerSession
from ottla.client.settings import ProducerSettings
from ottla.common.record import schedule_headers
from ottla.common.record.builder import Headers
from ottla.model.errors import InvalidRequestError
from ottla.model.topic_names import SCHEDULED_RECORDS

type Delay = float | timedelta
"""Seconds, if it is a number."""

type DueTime = datetime | int
"""With a time zone; or milliseconds since 1970."""

type ScheduleId = str | bytes


class Later(NamedTuple):
    """The arguments of a ``send`` that say when and where a record is delivered."""

    delay: Delay | None
    not_before: DueTime | None
    schedule_id: ScheduleId | None
    partition: int | None
    timestamp_ms: int | None

    def wrap(
        self,
        settings: ProducerSettings,
        target: TopicQueues,
        key: bytes | None,
        value: bytes | None,
        headers: Headers,
    ) -> tuple[bytes | None, bytes | None, Headers]:
        """Return the key, value and headers of the request.

        Raises:
            InvalidRequestError: the arguments contradict each other or the producer's settings.
            InvalidRecordError: the broker would reject the request.
            UnknownTopicOrPartitionError: the target has no such partition.
            TypeError: an argument has the wrong type.
        """
        _check_not_transactional(settings)
        if self.timestamp_ms is not None:
            raise InvalidRequestError(
                "a scheduled record gets its timestamp when it is delivered; omit timestamp_ms"
            )
        request = [*headers, (schedule_headers.TOPIC, target.topic.encode()), self._due()]
        partition = self.partition
        if partition is None and settings.partitioner is not None:
            partition = settings.partitioner(key, target.partitions, target.available)
        elif partition is None and key is not None:  # It raises if the topic has no known hash.
            target.contract.partition_for_key(key, len(target.partitions))
        if partition is not None:
            target.queue(partition)
            request.append((schedule_headers.PARTITION, b"%d" % partition))
        if key is not None:
            request.append((schedule_headers.KEY, key))
        if value is None:
            request.append((schedule_headers.TOMBSTONE, b"true"))
        schedule_id = None if self.schedule_id is None else _id_bytes(self.schedule_id)
        schedule_headers.parse_request(schedule_id, value, request, wall_ms=_wall_ms())
        return schedule_id, value, request

    def _due(self) -> tuple[str, bytes]:
        delay, not_before = self.delay, self.not_before
        if (delay is None) == (not_before is None):
            raise InvalidRequestError("to schedule a record, specify one of delay and not_before")
        if delay is not None:
            return schedule_headers.DELAY, b"%d" % _delay_ms(delay)
        if isinstance(not_before, datetime):
            return schedule_headers.NOT_BEFORE, not_before.isoformat().encode()
        if type(not_before) is not int:
            raise TypeError(
                f"not_before is {type(not_before).__name__}; pass a datetime with a time zone, or "
                "an int of milliseconds since 1970"
            )
        return schedule_headers.NOT_BEFORE, b"%d" % not_before


async def send_cancellation[Handle: RecordHandle](
    session: ProducerSession[Handle],
    settings: ProducerSettings,
    topic: str,
    schedule_id: ScheduleId,
) -> Handle:
    """Send the tombstone of a scheduled record, without lingering."""
    _check_not_transactional(settings)
    key, headers = _id_bytes(schedule_id), [(schedule_headers.TOPIC, topic.encode())]
    schedule_headers.parse_request(key, None, headers, wall_ms=_wall_ms())
    queues = await session.load_topic(SCHEDULED_RECORDS)
    handle = await session.append_when_there_is_space(
        queues, key, None, headers=headers, partition=0, timestamp_ms=_wall_ms()
    )
    session.send_soon(handle)
    return handle


def _check_not_transactional(settings: ProducerSettings) -> None:
    if settings.transactional_id is not None:
        raise InvalidRequestError(
            "scheduled records cannot be part of a transaction; use a producer without a "
            "transactional_id"
        )


def _delay_ms(delay: object) -> int:
    """A delay that has already passed means at once."""
    seconds = delay.total_seconds() if isinstance(delay, timedelta) else delay
    if isinstance(seconds, bool) or not isinstance(seconds, int | float):
        raise TypeError(f"delay is {type(delay).__name__}; pass seconds, or a timedelta")
    if not math.isfinite(seconds * 1000):
        raise InvalidRequestError(f"delay is {seconds}; specify a finite number of seconds")
    return max(0, math.ceil(seconds * 1000))


def _id_bytes(schedule_id: object) -> bytes:
    if not isinstance(schedule_id, str | bytes):
        raise TypeError(f"schedule_id is {type(schedule_id).__name__}; pass str or bytes")
    if not schedule_id:
        raise InvalidRequestError("schedule_id is empty; specify a name for the record")
    return schedule_id.encode() if isinstance(schedule_id, str) else schedule_id


def _wall_ms() -> int:
    return time.time_ns() // 1_000_000
