"""The input and output of an assignor.

An assignor is a stateless function from members to their partitions. Its input includes the
members' previous target assignments; a sticky assignor starts from those.
"""

from collections.abc import Callable, Mapping

from msgspec import Struct

from ottla.coordinator.consumer.assignment import Partitions
from ottla.model.ids import TopicId


class MemberToAssign(Struct, frozen=True, kw_only=True):
    """A member, as an assignor sees it."""

    group_instance_id: str | None
    topics: frozenset[TopicId]
    """What it subscribes to, of the topics that exist. Members that subscribe to the same should
    have the very same object here: that is what makes large groups cheap."""
    target: Partitions
    """What it was to have until now; may have topics and partitions that are no more."""


type Assignor = Callable[
    [Mapping[str, MemberToAssign], Mapping[TopicId, int]], dict[str, dict[TopicId, frozenset[int]]]
]
"""Divides the partitions (so many of each topic that a member subscribes to) among members."""
