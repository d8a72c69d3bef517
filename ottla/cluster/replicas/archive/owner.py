"""What the archive needs to know of the partition that an object belongs to."""

from __future__ import annotations

from typing import Protocol

from ottla.model.ids import TopicId, TopicPartition


class ArchivedPartition(Protocol):
    """Identifies a partition."""

    @property
    def topic_id(self) -> TopicId: ...

    @property
    def topic_partition(self) -> TopicPartition: ...
