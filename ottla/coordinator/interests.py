"""Finds the groups that a change of topics concerns, without reading all groups of a shard.

Each group has *interests*: the names of the topics that its members subscribe to, and the ids of
those in which a share group has state. A group returns the same object until they change, so that
comparing them after each of its events costs nothing.
"""

from collections.abc import Iterable
from typing import Final

from ottla.model.ids import TopicId
from ottla.model.multimap import MultiMap

type Interests = frozenset[str | TopicId]

EVERY_TOPIC: Final = ""
"""The interest of a group that subscribes by pattern. No topic has this name."""

NO_INTERESTS: Final[Interests] = frozenset()


class InterestedGroups:
    """The ids of a shard's groups, by their interests."""

    def __init__(self) -> None:
        """Begin with no group."""
        self._of_groups: dict[str, Interests] = {}
        self._groups: MultiMap[str | TopicId, str] = MultiMap()

    def note(self, group_id: str, interests: Interests) -> None:
        """Replace the interests of a group."""
        before = self._of_groups.get(group_id, NO_INTERESTS)
        if interests is before:
            return
        for each in before - interests:
            self._groups.discard(each, group_id)
        for each in interests - before:
            self._groups.add(each, group_id)
        self._of_groups[group_id] = interests
        if not interests:
            del self._of_groups[group_id]

    def of(self, topics: Iterable[str | TopicId]) -> list[str]:
        """Return the groups that are interested in one of these topics."""
        topics = list(topics)
        return self._groups.of([*topics, EVERY_TOPIC]) if topics else []
