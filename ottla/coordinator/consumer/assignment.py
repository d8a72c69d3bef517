"""Sets of partitions by topic, as used throughout consumer groups.

A set of partitions maps each topic id to its partitions, and omits topics that have none. Hashing a
topic id is slow (:class:`uuid.UUID` does it in Python), so all work is done per topic, never per
partition.
"""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from typing import Final

from ottla.model.ids import TopicId

type Partitions = Mapping[TopicId, AbstractSet[int]]
"""Partitions that a member has or shall have."""

type Assigned = Mapping[TopicId, Mapping[int, int]]
"""The same, with the member epoch at which each partition was given."""

NOTHING: Final[Mapping[TopicId, frozenset[int]]] = {}


def as_lists(partitions: Partitions | Assigned) -> dict[TopicId, list[int]]:
    """Return the partitions in order, as answers and descriptions have them."""
    return {topic_id: sorted(numbers) for topic_id, numbers in partitions.items()}


def count(partitions: Partitions | Assigned) -> int:
    """Return how many partitions there are."""
    return sum(map(len, partitions.values()))
