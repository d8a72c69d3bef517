"""Keeps an instance from running on state that does not match its offsets.

:mod:`ottla.model.stream_checkpoints` describes the topic. A :class:`Checkpointer` adds to it with
each commit, and reads it before the instance takes partitions.
"""

# ruff: noqa: ANN401, SLF001 -- Quix Streams has no public hooks for this

import logging
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    TopicCollection,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, OffsetSpec
from quixstreams import Application
from quixstreams.models import TopicConfig

from ottla.model.errors import PolicyViolationError, RequestTimedOutError
from ottla.model.stream_checkpoints import (
    Checkpoints,
    Position,
    Role,
    checkpoint_topic,
    mismatch,
    role_key,
)
from ottla.streams.progress import listed_offsets
from ottla.streams.replay import Replay

_log = logging.getLogger(__name__)

RESPONSE_TIMEOUT_S: Final = 30.0

TOPIC_SETTINGS: Final = {
    "cleanup.policy": "compact",
    # Each rebalance reads the whole topic, and the active segment is not compacted.
    "segment.ms": "600000",
}


class Checkpointer:
    """Writes and checks the checkpoints of one instance of an application with state."""

    def __init__(self, application: Application, directory: Path, replay: Replay) -> None:
        """Create the topic, and join in the application's commits."""
        self._application = application
        self._directory = directory
        self._replay = replay
        self._group = application.config.consumer_group
        self._topic = checkpoint_topic(self._group)
        self._connection = {
            **application.config.broker_address.as_librdkafka_dict(),
            "logger": _log,
        }
        self._generation: str | None = None
        self._written: dict[str, int] = {}
        self._unrecorded: list[TopicPartition] = []
        """Committed offsets that the topic lacks, because an earlier version committed them."""
        topics = application._topic_manager
        topics.topic(self._topic, create_config=TopicConfig(1, -1, dict(TOPIC_SETTINGS)))
        self._changelogs = {each.name for each in topics.changelog_topics_list}
        self._repartitions = set(topics.repartition_topics)
        self._read_topics = {each.name for each in application._dataframe_registry.consumer_topics}
        self._write_roles()
        self._join_commits()

    def _write_roles(self) -> None:
        roles: dict[Role, set[str]] = {
            "input": self._read_topics - self._repartitions,
            "repartition": self._repartitions,
            "changelog": self._changelogs,
        }
        with self._application.get_producer() as producer:
            for role, topics in roles.items():
                for topic in topics:
                    producer.produce(self._topic, key=role_key(role, topic), value=b"0")

    def _join_commits(self) -> None:
        producer, consumer = self._application._producer, self._application._consumer
        commit_transaction, commit = producer.commit_transaction, consumer.commit

        def with_transaction(offsets: list[TopicPartition], *more: Any, **options: Any) -> None:
            self._write(offsets)
            commit_transaction(offsets, *more, **options)

        def without_transaction(*, offsets: list[TopicPartition], **options: Any) -> Any:
            committed = commit(offsets=offsets, **options)
            # Afterwards, so that a crash cannot leave the offsets behind the checkpoint.
            self._write([each for each in committed or () if not each.error])
            return committed

        producer.commit_transaction, consumer.commit = with_transaction, without_transaction

    def _write(self, offsets: Sequence[TopicPartition]) -> None:
        producer = self._application._producer
        offsets, self._unrecorded = [*self._unrecorded, *offsets], []
        values = {Position("read", it.topic, it.partition).key: it.offset for it in offsets}
        values |= {position.key: end_ms for position, end_ms in self._replay.closed.items()}
        for (topic, partition), offset in producer.offsets.items():
            if topic in self._changelogs:
                values[Position("stored", topic, partition).key] = offset + 1
            elif topic != self._topic and topic not in self._repartitions:
                values[role_key("output", topic)] = 0
        for key, value in values.items():
            if self._written.get(key) != value:
                producer.produce(self._topic, key=key, value=b"%d" % value)
        self._written |= values

    def prepare(self, assigned: Sequence[TopicPartition]) -> None:
        """Discard outdated local state; raise :exc:`PolicyViolationError` for half a checkpoint."""
        admin = AdminClient(self._connection)
        # In this order, because the offsets are never behind a checkpoint that was read earlier.
        checkpoints = self._read()
        read = [each for each in assigned if each.topic in self._read_topics]
        committed = self._application._consumer.committed(read, timeout=RESPONSE_TIMEOUT_S)
        for each in committed:
            if each.error:
                raise KafkaException(each.error)
        bounds = _bounds(admin, assigned)
        offsets = {(it.topic, it.partition): (it.offset, it.metadata or "") for it in committed}
        if problem := mismatch(self._group, checkpoints, offsets, bounds):
            raise PolicyViolationError(problem)
        described = admin.describe_topics(TopicCollection([self._topic]))[self._topic].result()
        self._discard_other_generation(str(described.topic_id), checkpoints.reprocessing.id)
        self._discard_what_is_ahead(bounds)
        self._replay.resume(checkpoints, committed)
        self._unrecorded = [
            each
            for each in committed
            if each.offset > 0
            and Position("read", each.topic, each.partition) not in checkpoints.positions
        ]

    def _read(self) -> Checkpoints:
        checkpoints = Checkpoints()
        settings = {
            "group.id": self._group,  # required, but it does not join
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "fetch.wait.max.ms": 10,
        }
        consumer = Consumer({**self._connection, **settings})
        try:
            consumer.assign([TopicPartition(self._topic, 0, OFFSET_BEGINNING)])
            while (message := consumer.poll(RESPONSE_TIMEOUT_S)) is not None:
                if (error := message.error()) is None:
                    checkpoints.replay(message.key(), message.value())
                elif error.code() == KafkaError._PARTITION_EOF:
                    return checkpoints
                else:
                    raise KafkaException(error)
        finally:
            consumer.close()
        raise RequestTimedOutError(f"topic {self._topic} is unavailable; start the program again")

    def _discard_other_generation(self, topic_id: str, reprocessing_id: str) -> None:
        """Delete local state from before a reprocessing, or from a deleted application."""
        generation = f"{topic_id} {reprocessing_id}"
        if self._generation not in {None, generation}:
            raise PolicyViolationError(
                f"group {self._group} was reprocessed while this instance was disconnected, so its "
                "state is outdated; start the program again"
            )
        self._generation = generation
        file, state = self._directory / "generation", self._directory / self._group
        # State from before the first checkpoint has no file.
        local = file.read_text() if file.exists() else f"{topic_id} "
        if local != generation:
            _log.info("discarding the outdated local state in %s", state)
            shutil.rmtree(state)
            state.mkdir()
        if local != generation or not file.exists():
            file.write_text(generation)

    def _discard_what_is_ahead(self, bounds: Mapping[tuple[str, int], range]) -> None:
        """Delete local state that is newer than its changelog, as after a cluster's restore."""
        manager = self._application._state_manager
        for stream_id, changelogs in self._application._topic_manager.changelog_topics.items():
            stores = {topic.name: name for name, topic in changelogs.items()}
            for (topic, partition), present in bounds.items():
                if topic in stores:
                    store = manager.get_store(stream_id, stores[topic])
                    offset = store.assign_partition(partition).get_changelog_offset()
                    if offset is not None and offset >= present.stop:
                        _log.info("discarding local state that is newer than topic %s", topic)
                        manager.destroy_partition_state(stream_id, partition)


def _bounds(admin: AdminClient, assigned: Sequence[TopicPartition]) -> dict[tuple[str, int], range]:
    """Return the offsets that partitions have, including those of open transactions."""

    def offsets(which: OffsetSpec) -> dict[tuple[str, int], int]:
        asked = {TopicPartition(each.topic, each.partition): which for each in assigned}
        return listed_offsets(admin, asked, RESPONSE_TIMEOUT_S)

    starts, ends = offsets(OffsetSpec.earliest()), offsets(OffsetSpec.latest())
    return {each: range(start, ends[each]) for each, start in starts.items()}
