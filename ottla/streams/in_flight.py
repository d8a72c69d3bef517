"""Finds erased records that an application wrote to its own topics after the erasure's request.

An erasure ends at the offsets that the topics had then, and an instance learns of it a moment
later. The rest of each topic is read, with aborted and open transactions.
"""

# ruff: noqa: SLF001 -- Quix Streams has no public hooks for this

import logging
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing

from confluent_kafka import Message, TopicPartition
from quixstreams import Application

from ottla.common.erasing.origins import origins_in
from ottla.model.derived_topics import is_derived
from ottla.model.erasures import Erasure
from ottla.model.errors import RequestTimedOutError
from ottla.model.stream_checkpoints import checkpoint_topic
from ottla.streams.inputs import Erased, Inputs
from ottla.streams.progress import ANSWER_TIMEOUT_S, Offsets, end_offsets, is_end, reader

_log = logging.getLogger(__name__)


class InFlight:
    """Searches the derived topics of one application."""

    def __init__(self, app: Application, inputs: Inputs) -> None:
        self._inputs, self._topics = inputs, app._topic_manager
        self._group = app.config.consumer_group
        self._connection = {**app.config.broker_address.as_librdkafka_dict(), "logger": _log}

    def search(
        self, erasures: Sequence[Erasure], must_stop: Callable[[], bool]
    ) -> dict[str, set[str]]:
        """Return by their ids the topics in which erasures must be repeated."""
        ends = self._ends()
        ids = self._topics.ids_of({topic for topic, _ in ends}) if ends else {}
        reaches = [(Erased([each]), _reach_of(each, ids)) for each in erasures]
        starts = {at: min(reach.get(at, 0) for _, reach in reaches) for at in ends}
        any_erasure, topic_ids = Erased(erasures), self._inputs.topic_ids
        found: dict[str, set[str]] = defaultdict(set)
        for message in self._read(starts, ends, must_stop):
            at = (message.topic(), message.partition())
            for origin in origins_in(message.headers() or ()):
                for erased, reach in reaches if any_erasure.includes(origin, topic_ids) else ():
                    if message.offset() >= reach.get(at, 0) and erased.includes(origin, topic_ids):
                        found[erased.erasures[0].erasure_id].add(message.topic())
        return found

    def _ends(self) -> Offsets:
        ends: Offsets = {}
        others = {checkpoint_topic(self._group), *self._inputs.topics}
        for name, topic in self._topics.all_topics.items():
            if is_derived(name) and name not in others:
                size = topic.broker_config.num_partitions
                ends |= end_offsets(self._topics._admin.admin_client, name, size)
        return ends

    def _read(
        self, starts: Offsets, ends: Offsets, must_stop: Callable[[], bool]
    ) -> Iterator[Message]:
        left = {at for at, end in ends.items() if starts[at] < end}
        if not left:
            return
        settings = {"isolation.level": "read_uncommitted", "fetch.wait.max.ms": 10}
        with closing(reader(self._connection, self._group, settings)) as consumer:
            consumer.assign([TopicPartition(*at, starts[at]) for at in left])
            while left:
                if must_stop() or (message := consumer.poll(ANSWER_TIMEOUT_S)) is None:
                    raise RequestTimedOutError(f"topic {min(left)[0]} was not read to its end")
                at = (message.topic(), message.partition())
                if is_end(message) or message.offset() >= ends[at]:
                    left.discard(at)
                else:
                    yield message


def _reach_of(erasure: Erasure, ids: dict[str, bytes]) -> Offsets:
    return {
        (topic.name, reach.partition): reach.end_offset
        for topic in erasure.topics
        if topic.topic_id.bytes == ids.get(topic.name)
        for reach in topic.partitions
    }
