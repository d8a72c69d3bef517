"""The time up to which an application has processed all records, across all its instances.

A window may close when no more records can arrive for it. Its own partition cannot show that: while
it is idle, another instance may still have old records to forward. The log and the committed
offsets can. A topic's records as of time *t* are processed once the group has committed past its
end at *t*; later records are from after *t*. Topics are checked in the order in which records flow
through them, so that the results of earlier topics are already in later ones.

An end offset alone does not show that everything was read, because transaction markers may follow
the last record, and nobody commits past them. So the remainder is read once, to see whether it has
a record.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any, Final

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    IsolationLevel,
    KafkaError,
    KafkaException,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, OffsetSpec

from ottla.streams.connection import RESPONSE_LIMIT

_log = logging.getLogger(__name__)

LOOK_EVERY_S: Final = 1.0
_ANSWER_TIMEOUT_S: Final = 10.0

Offsets = dict[tuple[str, int], int]


class Progress:
    """Looks in a thread of its own, about once a second."""

    def __init__(
        self, connection: Mapping[str, Any], group: str, topics: Sequence[tuple[str, int]]
    ) -> None:
        """Take the topics with their numbers of partitions, sources before what follows them."""
        self.until_ms = 0
        """Everything sent before this time is processed."""
        self._connection = {**connection, "logger": _log}
        self._group = group
        self._topics = topics
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="ottla-progress", daemon=True)

    def start(self) -> None:
        """Begin to look."""
        self._thread.start()

    def stop(self) -> None:
        """Look no more."""
        self._stopping.set()
        self._thread.join()

    def _run(self) -> None:
        admin = AdminClient(self._connection)
        consumer = Consumer(
            {
                **self._connection,
                **RESPONSE_LIMIT,
                "group.id": self._group,  # whose offsets are asked for; it does not join
                "enable.auto.commit": False,
                "auto.offset.reset": "earliest",  # where records were deleted before they were read
                "enable.partition.eof": True,
                "fetch.wait.max.ms": 10,  # or the end shows late
                "fetch.message.max.bytes": 1024,  # one record is enough
            }
        )
        while not self._stopping.wait(LOOK_EVERY_S):
            began_ms = time.time_ns() // 1_000_000
            try:
                if all(self._wait_for(admin, consumer, *topic) for topic in self._topics):
                    self.until_ms = began_ms
            except KafkaException as error:
                _log.debug("cannot determine the progress: %s", error)
        consumer.close()

    def _wait_for(self, admin: AdminClient, consumer: Consumer, topic: str, size: int) -> bool:
        """Return when all that the topic has now is processed; ``False``: stopped before."""
        left = _ends(admin, topic, size)
        while True:
            asked = [TopicPartition(*partition) for partition in left]
            committed = {
                (each.topic, each.partition): each.offset
                for each in consumer.committed(asked, timeout=_ANSWER_TIMEOUT_S)
            }
            left = {each: end for each, end in left.items() if committed[each] < end}
            left = _with_records(consumer, left, committed)
            if not left:
                return True
            if self._stopping.wait(LOOK_EVERY_S / 2):
                return False


def _ends(admin: AdminClient, topic: str, size: int) -> Offsets:
    """Return where the partitions end that have had records, open transactions included."""
    asked = {TopicPartition(topic, number): OffsetSpec.latest() for number in range(size)}
    answers = admin.list_offsets(
        asked,
        isolation_level=IsolationLevel.READ_UNCOMMITTED,
        request_timeout=_ANSWER_TIMEOUT_S,
    )
    ends = {(topic, each.partition): answer.result().offset for each, answer in answers.items()}
    return {partition: end for partition, end in ends.items() if end > 0}


def _with_records(consumer: Consumer, ends: Offsets, committed: Offsets) -> Offsets:
    """Return those partitions that have, or may get, a record between both offsets."""
    if not ends:
        return {}
    starts = {each: committed[each] if committed[each] >= 0 else OFFSET_BEGINNING for each in ends}
    consumer.assign([TopicPartition(*each, offset) for each, offset in starts.items()])
    left, unseen = dict(ends), set(ends)
    deadline_s = time.monotonic() + _ANSWER_TIMEOUT_S
    while unseen and (message := consumer.poll(max(0.0, deadline_s - time.monotonic()))):
        partition = (message.topic(), message.partition())
        error = message.error()
        if error is not None and error.code() != KafkaError._PARTITION_EOF:
            raise KafkaException(error)
        unseen.discard(partition)
        # A transaction that is open ends the partition before its end.
        if error is not None and message.offset() >= ends[partition]:
            left.pop(partition, None)
    consumer.unassign()
    return left
