"""Resolves the subscriptions of a consumer group's members to existing topics.

A member subscribes by names, by a regular expression, or to the union of both. Expressions use
RE2's syntax, match in linear time, and must match a whole name. Internal topics match only if the
expression spells out their two leading underscores; otherwise a subscriber to ``.*`` would read its
own group's commits forever. For each member, an expression matches only topics that the member may
describe.

Everything here is as of one image of the cluster, until :meth:`Subscriptions.move_to` changes to a
later one. Expressions are then compared with the names that are new. A hash of the topics that the
group subscribes to, with their ids and numbers of partitions, shows whether a change concerns the
group (KIP-1101); it is in the log, so that a coordinator that takes over knows, too.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from hashlib import blake2b
from itertools import chain
from typing import Final

from msgspec import Struct

from ottla.coordinator.consumer.member import ConsumerMember, MemberProfile
from ottla.coordinator.consumer.topic_expressions import PatternCache
from ottla.coordinator.interests import EVERY_TOPIC, Interests
from ottla.model.errors import InvalidRegularExpressionError
from ottla.model.ids import TopicId
from ottla.model.image import ClusterImage
from ottla.model.limits import TOPIC_EXPRESSIONS_PER_GROUP_MAX
from ottla.model.shared_map import changed_keys
from ottla.model.topic_names import INTERNAL_TOPICS

_INTERNAL_PREFIX: Final = "__"

_HASH_BYTES: Final = 8
"""What the field in Kafka's record takes."""

_PATTERNS: Final = PatternCache()
"""One for the process, which bounds their sum. It does not affect what matches."""


def check_expression(expression: str) -> None:
    """Raise :exc:`InvalidRegularExpressionError` with the reason unless it can be subscribed to."""
    _PATTERNS.matching(expression, ())


class TopicExpression:
    """A regular expression, and which topics it means."""

    def __init__(self, expression: str) -> None:
        """Begin with no topics. What is no expression, which only a log may have, means none."""
        self.expression = expression
        self.topics: frozenset[str] = frozenset()
        self._unmeant = frozenset() if _INTERNAL_PREFIX in expression else INTERNAL_TOPICS

    def matches(self, name: str) -> bool:
        """Return whether a topic of that name is meant."""
        return bool(self._matching([name]))

    def _matching(self, names: Iterable[str]) -> list[str]:
        try:
            found = _PATTERNS.matching(self.expression, names)
        except InvalidRegularExpressionError:
            return []
        return [name for name in found if name not in self._unmeant]

    def change(self, *, new: Iterable[str], gone: frozenset[str]) -> bool:
        """Look at names that are new, and forget those that are gone; return if that matters."""
        found = self._matching(new)
        lost = self.topics & gone
        if not found and not lost:
            return False
        self.topics = (self.topics - lost).union(found)
        return True


class _Subscribed(Struct):
    """An expression with how many members subscribe by it."""

    expression: TopicExpression
    members: int


class Subscriptions:
    """The subscriptions of one group."""

    def __init__(self, image: ClusterImage) -> None:
        """Begin empty."""
        self._image = image
        self._names: Counter[str] = Counter()
        self._expressions: dict[str, _Subscribed] = {}
        self._topic_ids: dict[tuple[frozenset[str], str, frozenset[str]], frozenset[TopicId]] = {}
        """The topic ids for each combination of names, expression and hidden topics. They are
        cached because many members have the same subscription."""
        self._interests: Interests | None = None

    @property
    def image(self) -> ClusterImage:
        """What everything here is as of."""
        return self._image

    @property
    def interests(self) -> Interests:
        """The topics whose changes concern the group."""
        if self._interests is None:
            self._interests = frozenset([*self._names, *[EVERY_TOPIC] * bool(self._expressions)])
        return self._interests

    def add(self, profile: MemberProfile) -> TopicExpression | None:
        """Count a member's subscription; return its expression if it is new to the group."""
        self._interests = None
        self._names.update(profile.topic_names)
        pattern = profile.topic_expression
        if not pattern:
            return None
        if subscribed := self._expressions.get(pattern):
            subscribed.members += 1
            return None
        expression = TopicExpression(pattern)
        expression.change(new=self._image.topics, gone=frozenset())
        self._expressions[pattern] = _Subscribed(expression, 1)
        return expression

    def remove(self, profile: MemberProfile) -> str | None:
        """Do not count a subscription any more; return its expression if no member has it now."""
        self._interests = None
        self._topic_ids = {}  # or it would keep every subscription that a member ever had
        for name in profile.topic_names:
            self._names[name] -= 1
            if not self._names[name]:
                del self._names[name]
        pattern = profile.topic_expression
        if not pattern:
            return None
        subscribed = self._expressions[pattern]
        subscribed.members -= 1
        if subscribed.members:
            return None
        del self._expressions[pattern]
        return pattern

    def has_room_for(self, expression: str) -> bool:
        """Return whether the group may have an expression, too."""
        if expression in self._expressions:
            return True
        return len(self._expressions) < TOPIC_EXPRESSIONS_PER_GROUP_MAX

    def move_to(self, image: ClusterImage) -> list[TopicExpression]:
        """Look at a later image; return the expressions that mean other topics now."""
        before, self._image = self._image, image
        self._topic_ids = {}
        if not self._expressions:
            return []
        changed = changed_keys(before.topics, image.topics)
        new = [name for name in changed if name not in before.topics]
        gone = frozenset(name for name in changed if name not in image.topics)
        if not new and not gone:
            return []
        return [
            one.expression
            for one in self._expressions.values()
            if one.expression.change(new=new, gone=gone)
        ]

    def expressions(self) -> Iterator[TopicExpression]:
        """Yield all expressions."""
        for one in list(self._expressions.values()):
            yield one.expression

    def has(self, expression: TopicExpression) -> bool:
        """Return whether an expression still has subscribers."""
        return expression.expression in self._expressions

    def topics(self) -> set[str]:
        """Return the topics that members subscribe to, by name or by an expression."""
        return set(self._names).union(*(each.topics for each in self.expressions()))

    def is_subscribed_to(self, topic: str) -> bool:
        """Return whether a member subscribes to a topic."""
        return topic in self._names or any(
            topic in one.expression.topics for one in self._expressions.values()
        )

    def means(self, topic: str, members: Iterable[ConsumerMember]) -> bool:
        """Return whether one of the members subscribes to a topic that a later image may have."""
        if topic in self._names:
            return True
        matching = {one.expression for one in self.expressions() if one.matches(topic)}
        return bool(matching) and any(
            member.profile.topic_expression in matching and member.topic_filter.allows(topic)
            for member in members
        )

    def topic_ids(self, member: ConsumerMember) -> frozenset[TopicId]:
        """Return what a member subscribes to, of what exists: one object for all who are alike."""
        profile = member.profile
        matched: frozenset[str] = frozenset()
        if profile.topic_expression:
            matched = self._expressions[profile.topic_expression].expression.topics
        hidden = member.topic_filter.hidden(matched)
        key = (profile.topic_names, profile.topic_expression, hidden)
        found = self._topic_ids.get(key)
        if found is None:
            names = chain(profile.topic_names, matched - hidden)
            topics = self._image.topics
            found = frozenset(topics[name].topic_id for name in names if name in topics)
            self._topic_ids[key] = found
        return found

    def partition_count(self, topic_id: TopicId) -> int:
        """Return how many partitions a topic has that exists."""
        return len(self._image.topics[self._image.topic_names[topic_id]].partitions)

    def metadata_hash(self) -> int:
        """Return a number that changes when topics with subscribers do."""
        names = set(self._names)
        for one in self._expressions.values():
            names |= one.expression.topics
        digest = blake2b(digest_size=_HASH_BYTES)
        known = self._image.topics
        for topic in sorted(filter(None, map(known.get, names)), key=lambda one: one.name):
            digest.update(f"{topic.name} {topic.topic_id} {len(topic.partitions)},".encode())
        return int.from_bytes(digest.digest(), "big", signed=True)
