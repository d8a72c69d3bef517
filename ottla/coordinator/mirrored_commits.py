"""Lets a mirror commit for a group, but only until the group has moved to the copy.

A group has *moved* to a topic once a member subscribes to it, or once it has a commit for it that
is not a mirror's. The check and the commit are one step of the coordinator, so a mirror never
overwrites a consumer's offset. The rule is per topic, because applications move topic by topic.

The group's own commits keep the mirror's last offset. If the source later has another one, the
group has also read there, and a promotion is blocked. Deleting the group's offsets in the topic
undoes the move.
"""

from collections.abc import Callable
from functools import cache

from ottla.common.config.mirroring import is_mirrored
from ottla.coordinator.offsets import CommittedOffsets
from ottla.coordinator.requests import CommitOffsets
from ottla.model.errors import (
    NonEmptyGroupError,
    OttlaError,
    PolicyViolationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.image import ClusterImage


def mirror_rejections(
    request: CommitOffsets,
    is_subscribed_to: Callable[[str], bool],
    offsets: CommittedOffsets,
    image: ClusterImage,
) -> list[OttlaError | None]:
    """Return, for each offset of a mirror's request, why it may not be committed."""

    @cache
    def rejection(name: str) -> OttlaError | None:
        if (topic := image.topics.get(name)) is None:
            return UnknownTopicOrPartitionError(f"there is no topic {name!r}")
        if not is_mirrored(topic.configs):
            return PolicyViolationError(
                f"topic {name!r} has been promoted, or never was a copy, so a mirror cannot commit "
                "offsets for it"
            )
        if is_subscribed_to(name) or offsets.has_own(request.group_id, name, image):
            return NonEmptyGroupError(
                f"group {request.group_id!r} already reads topic {name!r} in this cluster, so its "
                "offsets at the source are not copied"
            )
        return None

    return [rejection(each.topic_partition.topic) for each in request.offsets]
