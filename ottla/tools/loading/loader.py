"""Loads the batches of a task, and decides which topics its consumer reads, and from where.

A topic is either *followed*, with the consumer at the destination's offsets, or paused. Any error
pauses only its own topic, and the loss of the connection pauses all. A paused topic is tried again
after a few seconds, from the offsets that the destination then has.
"""

import logging
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final

import psycopg

from ottla.common.postgresql.changes import reason_of
from ottla.common.postgresql.table import NoPrimaryKeyError, NoTableError
from ottla.common.record.captured_tables import TABLES_TOPIC, CapturedTable, captured_tables
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.tools.connect.loaders import POLL_RECORDS, Target
from ottla.tools.loading import destination
from ottla.tools.loading.cluster import Cluster, GrpcCluster
from ottla.tools.loading.decoding import Decoder
from ottla.tools.loading.draining import Draining
from ottla.tools.loading.erasures import Erasures
from ottla.tools.loading.errors import MovedError, StoppedError
from ottla.tools.loading.ledger import Entry, Ledger
from ottla.tools.loading.messages import Batch, Position, Record, Reply, Start, Topic
from ottla.tools.loading.topic_copy import TopicCopy

RETRY_S: Final = 5.0
"""A stopped topic is tried again after this time, and the destination is checked for changes."""

_RECONNECT_S: Final = 1.0
_TRANSACTION_BYTES_MAX: Final = 32 * MIB

_log: Final = logging.getLogger(__name__)


class Loader:
    """Raises :exc:`psycopg.Error` if it cannot connect at first, or cannot use its ledger."""

    def __init__(
        self,
        start: Start,
        clock: Callable[[], float] = time.monotonic,
        cluster: Cluster | None = None,
    ) -> None:
        self._target = Target.of(start.config)
        self._decoder = Decoder(start)
        self._clock = clock
        self._cluster = cluster or GrpcCluster(start.kafka)
        self._erasures = Erasures(self._cluster, self._target, self._decoder, clock)
        self._unerased: dict[str, float] = {}
        """When to retry each table that has failed to apply an erasure."""
        self._topics: dict[str, Topic] = {}
        self._draining = Draining(int(start.config[POLL_RECORDS]))
        self._descriptions: dict[str, CapturedTable] = {}
        self._followed: dict[str, TopicCopy] = {}
        self._retry_at_s: dict[str, float] = {}
        self._problems: dict[str, str] = {}
        self._check_at_s = self._reconnect_at_s = 0.0
        self._connect()

    def close(self) -> None:
        """Disconnect."""
        self._connection.close()
        self._cluster.close()

    def load(self, batch: Batch) -> Reply:
        """Write the records of the topics that are followed."""
        reply = Reply()
        by_topic: defaultdict[str, list[Record]] = defaultdict(list)
        for record in batch.records:
            by_topic[record.topic].append(record)
        descriptions = by_topic.pop(TABLES_TOPIC, [])
        self._draining.note_poll(batch.records, self._clock())
        if batch.brokers is not None:
            self._cluster.locate(batch.brokers)
        if batch.assignment is not None:
            self._assign(batch.assignment, reply)
        elif descriptions:
            self._describe(descriptions, reply)
        try:
            self._write(by_topic, reply)
        except psycopg.OperationalError as error:
            if not self._connection.closed:
                raise
            if self._followed:
                _log.warning("the destination is unavailable: %s", reason_of(error))
            self._followed.clear()
            self._reconnect_at_s = self._clock() + _RECONNECT_S
        reply.paused = sorted(self._unfollowed())
        return reply

    def _unfollowed(self) -> set[str]:
        return self._topics.keys() - self._followed.keys() - set(self._draining.topics)

    def _connect(self) -> None:
        self._connection = destination.connect(self._target.connection)
        self._ledger = Ledger(self._connection, self._target.loader)

    def _assign(self, topics: dict[str, Topic], reply: Reply) -> None:
        self._topics = {name: topic for name, topic in topics.items() if name != TABLES_TOPIC}
        self._followed.clear()
        self._retry_at_s.clear()
        self._draining.assign(self._topics, self._clock())
        self._erasures.reassign()
        if TABLES_TOPIC in topics:
            starts = [Position(TABLES_TOPIC, n, 0) for n in topics[TABLES_TOPIC].partitions]
            reply.seek += starts
            reply.loaded += starts

    def _describe(self, records: Sequence[Record], reply: Reply) -> None:
        for record in records:
            with suppress(ValueError):  # not written by a connector
                for topic, table in captured_tables([(record.key, record.value)]).items():
                    if table.connector == self._target.connector:
                        self._descriptions[topic] = table
                        self._followed.pop(topic, None)
                        self._retry_at_s.pop(topic, None)
        reply.loaded.append(Position(TABLES_TOPIC, records[-1].partition, records[-1].offset + 1))

    def _write(self, by_topic: dict[str, list[Record]], reply: Reply) -> None:
        if self._connection.closed:
            if self._clock() < self._reconnect_at_s:
                return
            self._connect()
        self._erase()
        for name, records in by_topic.items():
            if copy := self._followed.get(name):
                with self._stopping(name):
                    for part in _split(records):
                        copy.write(part)
                    self._problems.pop(name, None)
                reply.loaded += _positions(copy)
        for name, copy in list(self._followed.items()):
            with self._stopping(name):
                copy.end_copying()
        if self._clock() >= self._check_at_s:
            with suppress(psycopg.errors.LockNotAvailable), self._connection.transaction():
                self._check()
        for name in sorted(self._unfollowed()):
            if name not in self._unerased and self._clock() >= self._retry_at_s.get(name, 0):
                with self._stopping(name):
                    self._erasures.check_known(name)
                    self._follow(name, reply)

    def _erase(self) -> None:
        """Apply new erasures. A table that fails to do so is stopped."""
        if (lacking := self._erasures.ask(self._ledger, self._topics)) is None:
            return
        self._unerased = {name: at_s for name, at_s in self._unerased.items() if name in lacking}
        for name in lacking:
            if self._clock() >= self._unerased.get(name, 0):
                self._unerased[name] = self._clock() + RETRY_S
                with self._stopping(name):
                    topic = self._topics.get(name)
                    self._erasures.apply(self._connection, self._ledger, name, topic)
                    del self._unerased[name]

    def _follow(self, name: str, reply: Reply) -> None:
        copy = TopicCopy(
            name=name,
            topic=self._topics[name],
            target=self._target,
            description=self._descriptions.get(name),
            connection=self._connection,
            ledger=self._ledger,
            decoder=self._decoder,
            erasures=self._erasures,
            clock=self._clock,
        )
        copy.start()
        self._followed[name] = copy
        reply.seek += _positions(copy)
        reply.loaded += _positions(copy)

    def _check(self) -> None:
        """Notice dropped tables, edited offsets and resent letters, also without new records."""
        self._check_at_s = self._clock() + RETRY_S
        entries = self._ledger.entries()
        for name, copy in list(self._followed.items()):
            entry = entries.get(name, Entry())
            is_same = (entry.topic_id, entry.offsets) == (copy.topic.id, copy.offsets)
            if not is_same or entry.has_resent_letters or copy.may_miss_deletions(entry):
                del self._followed[name]
            elif entry.problem is not None and copy.is_idle:  # It had no record to fail again.
                self._ledger.note_problem(name, None)
                del self._followed[name]  # It may have missed deletions while it was stopped.
        self._ledger.note_followed(self._followed)
        if self._topics:
            self._ledger.keep_problems_of(self._topics)

    @contextmanager
    def _stopping(self, name: str) -> Iterator[None]:
        """Pause a topic if the block fails, and store the reason."""
        try:
            yield
        except MovedError, NoTableError:
            self._followed.pop(name, None)
        except (StoppedError, NoPrimaryKeyError, OttlaError) as error:
            self._stop(name, str(error))
        except (psycopg.Error, ValueError) as error:
            if self._connection.closed:
                raise psycopg.OperationalError(reason_of(error)) from error
            self._stop(
                name,
                f"its table cannot be changed: {reason_of(error)}; loading continues when you "
                "have removed that cause in the destination",
            )

    def _stop(self, name: str, problem: str) -> None:
        self._followed.pop(name, None)
        self._retry_at_s[name] = self._clock() + RETRY_S
        with suppress(psycopg.errors.LockNotAvailable), self._connection.transaction():
            self._ledger.note_problem(name, problem)
        if self._problems.get(name) != problem:
            self._problems[name] = problem
            # The problem may quote a record, and an erasure does not reach the log.
            _log.warning("topic %s is stopped; the loader's status has the reason", name)


def _positions(copy: TopicCopy) -> list[Position]:
    return [Position(copy.name, each, copy.offsets.get(each, 0)) for each in copy.topic.partitions]


def _split(records: Sequence[Record]) -> Iterator[Sequence[Record]]:
    start = size_bytes = 0
    for index, record in enumerate(records):
        size_bytes += len(record.value or b"")
        if size_bytes > _TRANSACTION_BYTES_MAX and index > start:
            yield records[start:index]
            start, size_bytes = index, len(record.value or b"")
    yield records[start:]
