"""Sets aside the records that an application cannot decode, or that its sinks refuse.

They go to ``dlq.GROUP`` in the transaction that passes them. That topic is created with the first
letter, so an application without bad records needs no right to it.
"""

# ruff: noqa: ANN401, SLF001 -- Quix Streams has no public hooks for this

import logging
import math
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, Final

from confluent_kafka import KafkaError, KafkaException, Message
from confluent_kafka.admin import NewTopic
from quixstreams import Application
from quixstreams.models.serializers.exceptions import IgnoreMessage

from ottla.common.postgresql.failures import excess_after
from ottla.common.postgresql.shapes import TABLE_HEADER
from ottla.model import dead_letters as names
from ottla.model.errors import OttlaError
from ottla.model.queues import DEAD_LETTER_DEFAULTS
from ottla.streams.lineage import Trace, current_trace
from ottla.streams.retrying_sink import Record, RejectedError
from ottla.streams.set_aside import WARN_EVERY_S, readable
from ottla.streams.topics import deserializing_through

_log: Final = logging.getLogger(__name__)

_REASON_CHARACTERS_MAX: Final = 1_000
_ATTEMPTS_MAX: Final = 10
_ATTEMPT_S: Final = 5.0
"""An attempt may wait for a controller that has just died, while the transaction times out."""
_RETRY_DELAY_S: Final = 0.5
_OF_THE_SYSTEM: Final = (IgnoreMessage, OttlaError, OSError)
"""These errors of a deserializer say nothing about its record."""

type Headers = Sequence[tuple[str, Any]]


class DeadLetters:
    """``excess_max``: see :mod:`ottla.common.postgresql.failures`."""

    def __init__(self, app: Application, excess_max: float, *, takes_undecodable: bool) -> None:
        self._app, self._excess_max, self._takes_undecodable = app, excess_max, takes_undecodable
        self._group = app.config.consumer_group
        self._topic = names.TOPIC_PREFIX + self._group
        self._exists = self._has_state = False
        self._message: Message | None = None
        self._excess: Counter[object] = Counter()
        """For each input topic and each sink."""
        self._warned_s = -math.inf

    @contextmanager
    def running(self) -> Iterator[None]:
        """Watch the deserializers of the input topics."""
        internal = self._app._topic_manager.repartition_topics
        self._has_state = bool(self._app._state_manager.stores or internal)
        topics = [
            it for it in self._app._dataframe_registry.consumer_topics if it.name not in internal
        ]
        with deserializing_through(self._deserialize, topics):
            yield

    def _deserialize(self, deserialize: Callable[..., Any], message: Message) -> Any:
        self._message, topic, headers = message, message.topic(), message.headers()
        if headers and names.is_resent_for_other(dict(headers), topic, self._group):
            self._app._topology.pass_over(message)
            return None
        try:
            rows = deserialize(message=message)
        except _OF_THE_SYSTEM:
            raise
        except Exception as error:
            if not self._takes_undecodable or TABLE_HEADER in dict(headers or ()):
                raise
            reason = f"it cannot be decoded: {error!r}"
            self._count_failure(topic, f"{topic}-{message.partition()}-{message.offset()}", reason)
            self._copy(message, reason)
            self._app._topology.pass_over(message)
            return None
        if self._excess:
            self.count_success(topic)
        return rows

    # --- For sinks ---

    def source(self) -> Message | Trace | None:
        """Return where the value comes from that a sink gets now."""
        return current_trace() if self._has_state else self._message

    def count_success(self, reader: object) -> None:
        """Note that an input topic or a sink has had a good record."""
        if self._excess[reader] > 1:
            self._excess[reader] = excess_after(self._excess[reader], succeeded=1)
        else:
            self._excess.pop(reader, None)

    def accepts(self, sink: object, record: Record, reason: str) -> bool:
        """Return whether a refused record may be set aside: no deletion or captured row may."""
        of_source = record.source.headers() if isinstance(record.source, Message) else None
        headers = dict([*dict(record.headers or ()).items(), *(of_source or ())])
        if record.value is None or TABLE_HEADER in headers:
            return False
        self._count_failure(sink, record.id, reason)
        return True

    def add(self, record: Record, reason: str) -> None:
        """Set aside a refused record.

        The letter has its input, unless processing that again would change the application's state.
        """
        if isinstance(record.source, Message):
            self._copy(record.source, reason)
        else:
            origins = record.source.lineage_of(record.value).headers
            self._write(readable(record.key), readable(record.value), origins, {}, reason)

    # --- Writing ---

    def _count_failure(self, reader: object, record_id: str, reason: str) -> None:
        self._excess[reader] = excess_after(self._excess[reader], failed=1)
        if self._excess[reader] >= self._excess_max:
            raise RejectedError(
                f"record {record_id} has failed like most before it: {reason:.500}; fix the cause, "
                "or set them all aside with Application(excess_failures_max=math.inf)"
            )

    def _copy(self, message: Message, reason: str) -> None:
        topic = message.topic()
        ids = self._retrying(partial(self._app._topic_manager.ids_of, [topic], _ATTEMPT_S))
        place = {
            names.TOPIC: topic,
            names.TOPIC_ID: ids.get(topic, b"").hex(),
            names.PARTITION: str(message.partition()),
            names.OFFSET: str(message.offset()),
            names.TIMESTAMP: str(message.timestamp()[1]),
        }
        headers = names.own_headers(message.headers() or ())
        self._write(message.key(), message.value(), headers, place, reason)

    def _write(
        self,
        key: bytes | None,
        value: bytes | None,
        headers: Headers,
        place: Mapping[str, str],
        reason: str,
    ) -> None:
        if not self._exists:
            self._retrying(self._create_topic)
            self._exists = True
        cause = reason[:_REASON_CHARACTERS_MAX].encode(errors="backslashreplace")
        stated = [*place.items(), (names.GROUP, self._group), (names.MESSAGE, cause)]
        self._app._producer.produce(self._topic, value, key, [*headers, *stated])
        if time.monotonic() - self._warned_s >= WARN_EVERY_S:
            self._warned_s = time.monotonic()
            # The reason may quote a record, and an erasure does not reach the log.
            _log.warning("a record was set aside; see 'ottla queue dead-letters %s'", self._group)

    def _create_topic(self) -> None:
        manager = self._app._topic_manager
        if not manager.ids_of([self._topic], _ATTEMPT_S):
            new = NewTopic(self._topic, 1, config=dict(DEAD_LETTER_DEFAULTS))
            admin = manager._admin.admin_client
            admin.create_topics([new], request_timeout=_ATTEMPT_S)[self._topic].result()

    def _retrying[T](self, request: Callable[[], T]) -> T:
        """Librdkafka does not repeat an administrative request if its broker fails."""
        for _ in range(_ATTEMPTS_MAX - 1):
            try:
                return request()
            except KafkaException as error:
                if error.args[0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED:
                    raise RejectedError(
                        "a bad record cannot be set aside; allow the application's user to create "
                        f"and write the topic {self._topic}"
                    ) from error
            time.sleep(_RETRY_DELAY_S)
        return request()
