"""The ids of the topics that the cluster has deleted: the proof that their files may be removed.

That the metadata lacks a topic proves nothing, because it may have been restored from an older
copy. A recorded deletion does, since no topic id is used twice. A broker that missed a deletion
finds it here, also if it catches up from a snapshot.
"""

from typing import Final

from msgspec import Struct

from ottla.model.ids import TopicId

DELETED_TOPICS_MAX: Final = 20_000
"""The latest deletions that are remembered: 320 kB, and five hours of one per second."""

_ID_BYTES: Final = 16


class DeletedTopics(Struct, frozen=True):
    """A set of topic ids that forgets its oldest."""

    packed: bytes = b""
    """The ids, oldest first. As objects, they would take six times the memory."""

    def __contains__(self, topic_id: TopicId) -> bool:
        position = self.packed.find(topic_id.bytes)
        while position > 0 and position % _ID_BYTES:
            position = self.packed.find(topic_id.bytes, position + 1)
        return position >= 0

    def with_added(self, topic_id: TopicId) -> DeletedTopics:
        """Return the set after one more deletion."""
        return DeletedTopics((self.packed + topic_id.bytes)[-DELETED_TOPICS_MAX * _ID_BYTES :])
