"""The time up to which an application has processed all records, across all its instances.

A window may close when no more records can arrive for it. Its own partition cannot show that: while
it is idle, another instance may still have old records to forward. The log and the committed
offsets can. A topic's records as of time *t* are processed once the group has committed past its
end at *t*; later records are from after *t*. Topics are checked in the order in which records flow
through them, so that the results of earlier topics are already in later ones.

An end offset alone does not show that everything was read, because transaction markers may follow
the last record, and nobody commits past them. So the remainder is read once, to see whether it has
a record.

Facts that were true when a round began, such as that a table's snapshot was complete, are reported
when it ends. By then, the records that they speak of are processed.
"""

import logging
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import closing
from typing import Any, Final

import msgspec
from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_END,
    Consumer,
    IsolationLevel,
    KafkaError,
    KafkaException,
    Message,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, OffsetSpec

from ottla.common.record.captured_tables import TABLES_TOPIC, captured_tables
from ottla.streams.connection import RESPONSE_LIMIT

_log = logging.getLogger(__name__)

LOOK_EVERY_S: Final = 1.0
WARN_AFTER_S: Final = 30.0
ANSWER_TIMEOUT_S: Final = 10.0

Offsets = dict[tuple[str, int], int]


class Watermark(msgspec.Struct, frozen=True):
    """How far the records that reach or leave a stage are complete."""

    timestamp_ms: int = 0
    """No more records are expected before this timestamp."""
    until_ms: int = 0
    """Everything sent before this time has come through, whatever its timestamp."""


class Mark(msgspec.Struct, frozen=True):
    """What one round over all topics has shown."""

    until_ms: int = 0
    """Everything sent before this time is processed."""
    watermarks: Mapping[str, Watermark] = {}
    """By stage and partition, how far its results are processed."""
    tables: frozenset[str] = frozenset()
    """The topics of tables whose first snapshot is processed."""


class Inputs(msgspec.Struct, frozen=True):
    """What an application reads."""

    topics: Sequence[tuple[str, int]]
    """With their numbers of partitions, sources before what follows them."""
    tables: frozenset[str]
    """Those topics whose first snapshot a join waits for."""
    watermarks: str | None
    """The topic in which stages announce their watermarks to later stages."""
    skips_backlog: bool
    """Whether a partition without a committed offset is read from its end."""


class Progress:
    """Looks in a thread of its own, about once a second."""

    def __init__(self, connection: Mapping[str, Any], group: str, inputs: Inputs) -> None:
        self.mark = Mark()
        self._connection = {**connection, "logger": _log}
        self._group = group
        self._inputs = inputs
        self._warned_s = time.monotonic()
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
        consumer = probing_consumer(self._connection, self._group)
        with closing(consumer), closing(self._consumer({})) as announcements:
            if self._inputs.watermarks is not None:
                # Earlier announcements may be from before the application was rewound.
                announcements.assign([TopicPartition(self._inputs.watermarks, 0, OFFSET_END)])
            while not self._stopping.wait(LOOK_EVERY_S):
                try:
                    self._look(admin, consumer, announcements)
                except KafkaException as error:
                    self._report(f"the progress cannot be determined: {error.args[0].str()}")

    def _consumer(self, settings: Mapping[str, int]) -> Consumer:
        return reader(self._connection, self._group, settings)

    def _look(self, admin: AdminClient, consumer: Consumer, announcements: Consumer) -> None:
        began_ms = time.time_ns() // 1_000_000
        watermarks = dict(self.mark.watermarks)
        while (message := announcements.poll(0)) is not None:
            if message.error() is None:
                announced = msgspec.json.decode(message.value(), type=Watermark)
                watermarks[message.key().decode()] = announced
        tables = self.mark.tables | self._complete_tables(admin, consumer)
        if all(self._wait_for(admin, consumer, *topic) for topic in self._inputs.topics):
            self.mark = Mark(began_ms, watermarks, tables)
            if tables == self._inputs.tables:
                self._warned_s = time.monotonic()

    def _complete_tables(self, admin: AdminClient, consumer: Consumer) -> set[str]:
        """Return the awaited tables whose topics now have their first snapshot.

        A topic that no connector describes is complete as soon as it has a record.
        """
        awaited = self._inputs.tables - self.mark.tables
        if not awaited:
            return set()
        sizes = dict(self._inputs.topics)
        # A table is described no later than its first row is committed, so look at rows first.
        filled = {each for each in awaited if _has_record(admin, consumer, each, sizes[each])}
        with closing(self._consumer({"fetch.wait.max.ms": 10})) as describing:
            described = captured_tables(_descriptions(admin, describing))
        complete = {
            topic
            for topic in awaited
            if (described[topic].has_all_rows if topic in described else topic in filled)
        }
        if missing := ", ".join(sorted(awaited - complete)):
            self._report(f"the first snapshot of {missing} is missing or incomplete")
        return complete

    def _wait_for(self, admin: AdminClient, consumer: Consumer, topic: str, size: int) -> bool:
        """Return when all that the topic has now is processed; ``False``: stopped before."""
        left = end_offsets(admin, topic, size)
        while left:
            asked = [TopicPartition(*partition) for partition in left]
            committed = {
                (each.topic, each.partition): each.offset
                for each in consumer.committed(asked, timeout=ANSWER_TIMEOUT_S)
            }
            left = {each: end for each, end in left.items() if committed[each] < end}
            if self._inputs.skips_backlog:
                left = {each: end for each, end in left.items() if committed[each] >= 0}
            left = with_records(consumer, left, committed)
            if left:
                self._report(f"partition {min(left)[1]} of {topic} has unprocessed records")
                if self._stopping.wait(LOOK_EVERY_S / 2):
                    return False
        return True

    def _report(self, obstacle: str) -> None:
        if time.monotonic() - self._warned_s >= WARN_AFTER_S:
            self._warned_s = time.monotonic()
            _log.warning("windows and joins are waiting, because %s", obstacle)


def reader(connection: Mapping[str, Any], group: str, settings: Mapping[str, Any]) -> Consumer:
    """Return a consumer that is assigned its partitions, and reports their ends."""
    return Consumer(
        {
            **connection,
            **RESPONSE_LIMIT,
            **settings,
            "group.id": group,  # whose offsets are asked for; it does not join
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",  # where records were deleted before they were read
            "enable.partition.eof": True,
        }
    )


def probing_consumer(connection: Mapping[str, Any], group: str) -> Consumer:
    """Return a consumer that fetches little: one record shows that a partition has some left."""
    return reader(connection, group, {"fetch.message.max.bytes": 1024, "fetch.wait.max.ms": 10})


def _probe(consumer: Consumer, timeout_s: float) -> Message | None:
    """Poll a probing consumer. Compare the result with ``None``, because a tombstone is false.

    After many responses with only an empty batch, as an erasure leaves at the end of a partition,
    librdkafka reports each further one as too large. It still passes that batch.
    """
    while (message := consumer.poll(timeout_s)) is not None:
        if (error := message.error()) is None or error.code() != KafkaError.MSG_SIZE_TOO_LARGE:
            break
    return message


def _has_record(admin: AdminClient, consumer: Consumer, topic: str, size: int) -> bool:
    """Return whether a topic has a committed record."""
    unseen = set(end_offsets(admin, topic, size))
    consumer.assign([TopicPartition(*each, OFFSET_BEGINNING) for each in unseen])
    try:
        while unseen and (message := _probe(consumer, ANSWER_TIMEOUT_S)) is not None:
            if not is_end(message):
                return True
            unseen.discard((topic, message.partition()))
        return False
    finally:
        consumer.unassign()


def _descriptions(admin: AdminClient, consumer: Consumer) -> list[tuple[bytes, bytes | None]]:
    """Return the keys and values with which connectors have described their tables."""
    error = admin.list_topics(TABLES_TOPIC, timeout=ANSWER_TIMEOUT_S).topics[TABLES_TOPIC].error
    if error is not None and error.code() == KafkaError.UNKNOWN_TOPIC_OR_PART:
        return []
    if error is not None:
        raise KafkaException(KafkaError(error.code(), f"{TABLES_TOPIC}: {error.str()}"))
    end = end_offsets(admin, TABLES_TOPIC, 1).get((TABLES_TOPIC, 0), 0)
    consumer.assign([TopicPartition(TABLES_TOPIC, 0, OFFSET_BEGINNING)])
    pairs = []
    while (message := consumer.poll(ANSWER_TIMEOUT_S)) is not None:
        if not is_end(message):
            pairs.append((message.key(), message.value()))
        elif message.offset() >= end:
            return pairs
    reason = f"{TABLES_TOPIC} has an open transaction"
    raise KafkaException(KafkaError(KafkaError.REQUEST_TIMED_OUT, reason))


def is_end(message: Message) -> bool:
    """Return whether a message marks the end of its partition; raise if it is an error."""
    error = message.error()
    if error is not None and error.code() != KafkaError._PARTITION_EOF:
        raise KafkaException(error)
    return error is not None


def end_offsets(admin: AdminClient, topic: str, size: int) -> Offsets:
    """Return where the partitions end that have had records, open transactions included."""
    asked = {TopicPartition(topic, number): OffsetSpec.latest() for number in range(size)}
    ends = listed_offsets(admin, asked, ANSWER_TIMEOUT_S)
    return {partition: end for partition, end in ends.items() if end > 0}


def listed_offsets(
    admin: AdminClient, asked: dict[TopicPartition, OffsetSpec], timeout_s: float
) -> Offsets:
    """Return offsets from the present leaders, including those of open transactions."""

    def ask() -> Offsets:
        answers = admin.list_offsets(
            asked, isolation_level=IsolationLevel.READ_UNCOMMITTED, request_timeout=timeout_s
        )
        return {(at.topic, at.partition): each.result().offset for at, each in answers.items()}

    try:
        return ask()
    except KafkaException:
        # The admin client would keep asking a former leader until its metadata expires, in minutes.
        for topic in {each.topic for each in asked}:
            admin.list_topics(topic, timeout=timeout_s)
        return ask()


def with_records(consumer: Consumer, ends: Offsets, committed: Offsets) -> Offsets:
    """Return those partitions that have, or may get, a record between both offsets."""
    if not ends:
        return {}
    starts = {each: committed[each] if committed[each] >= 0 else OFFSET_BEGINNING for each in ends}
    consumer.assign([TopicPartition(*each, offset) for each, offset in starts.items()])
    left, unseen = dict(ends), set(ends)
    deadline_s = time.monotonic() + ANSWER_TIMEOUT_S
    while unseen:
        if (message := _probe(consumer, max(0.0, deadline_s - time.monotonic()))) is None:
            break
        partition = (message.topic(), message.partition())
        unseen.discard(partition)
        # A transaction that is open ends the partition before its end.
        if is_end(message) and message.offset() >= ends[partition]:
            left.pop(partition, None)
    consumer.unassign()
    return left
