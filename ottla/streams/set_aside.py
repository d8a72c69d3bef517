"""The topics, metrics and warnings for records that a window or a join leaves out."""

import json
import logging
import math
import time
from typing import Any, Final

from prometheus_client import Counter
from quixstreams.context import message_context
from quixstreams.dataframe import StreamingDataFrame
from quixstreams.models.topics.utils import merge_headers

from ottla.streams.lineage import current_trace
from ottla.streams.stages import header_list
from ottla.streams.topics import own_topic

_log = logging.getLogger(__name__)

WARN_EVERY_S: Final = 60.0

_LABELS: Final = ("application", "step")
_COUNTERS: Final = {
    "late": Counter("ottla_streams_late_records", "Records that a window left out", _LABELS),
    "unmatched": Counter(
        "ottla_streams_unmatched_records", "Events for which a join found no row", _LABELS
    ),
}


class SetAside:
    """Writes the records of one step to ``late__GROUP`` or ``unmatched__GROUP``."""

    def __init__(self, kind: str, frame: StreamingDataFrame, step: str) -> None:
        self._producer = frame.processing_context.producer
        self._topic = own_topic(frame._topic_manager, kind).name
        self._step = step
        self.counter = _COUNTERS[kind].labels(frame._topic_manager._consumer_group, step)
        self._count = 0
        self._warned_s = -math.inf

    def add(self, value: Any, key: Any, timestamp_ms: int, headers: Any, reason: str) -> None:
        """Write a record in the open transaction.

        Its timestamp goes to a header, or retention could delete an old record at once.
        """
        context = message_context()
        added = {
            "ottla.step": self._step,
            "ottla.reason": reason,
            "ottla.timestamp": str(timestamp_ms),
            "ottla.source": f"{context.topic}/{context.partition}/{context.offset}",
        }
        self._producer.produce(
            self._topic,
            readable(value),
            readable(key),
            merge_headers(header_list(headers), added) + current_trace().lineage_of(value).headers,
        )
        self.counter.inc()
        self._count += 1
        if time.monotonic() - self._warned_s >= WARN_EVERY_S:
            self._warned_s = time.monotonic()
            _log.warning(
                "%s left out a record with key %.200r (%d since the start): %s; see topic %s",
                *(self._step, key, self._count, reason, self._topic),
            )


def readable(part: object) -> bytes | None:
    """Return a key or value as it is if it is bytes, and otherwise as JSON."""
    if part is None or isinstance(part, bytes):
        return part
    return json.dumps(part, default=str, skipkeys=True, separators=(",", ":")).encode()
