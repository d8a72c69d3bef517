"""Empties the consumer's buffer of the records of a topic that has been created again.

Kafka's consumer keeps what it has fetched for a paused partition, and knows that only by the
topic's name. It would return those records as the new topic's, even if they have been erased since.
So such a topic is read, and its records are ignored, until nothing old can be left.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from ottla.tools.loading.messages import Record, Topic

_IN_FLIGHT_S: Final = 2.0
"""A response with old records arrives within this time."""


class Draining:
    """``poll_records_max`` is the most that the consumer returns at a time."""

    def __init__(self, poll_records_max: int) -> None:
        self._poll_records_max = poll_records_max
        self._ids: dict[str, str] = {}
        self._partitions: set[tuple[str, int]] = set()
        self._until_s = 0.0

    @property
    def topics(self) -> Collection[str]:
        """Those that must be neither loaded nor paused."""
        return {name for name, _ in self._partitions}

    def assign(self, topics: Mapping[str, Topic], now_s: float) -> None:
        """Take the task's topics, with their current ids."""
        for name, topic in topics.items():
            if self._ids.get(name, topic.id) != topic.id:
                self._partitions |= {(name, number) for number in topic.partitions}
                self._until_s = now_s + _IN_FLIGHT_S
            self._ids[name] = topic.id

    def note_poll(self, records: Sequence[Record], now_s: float) -> None:
        """A partition is drained once it has returned a record, or a poll had room for one."""
        if self._partitions:
            self._partitions -= {(each.topic, each.partition) for each in records}
            if now_s >= self._until_s and len(records) < self._poll_records_max:
                self._partitions.clear()
