"""Failures of a mirror. They are never sent to a client, so they have no code."""

from collections.abc import Mapping

from ottla.client.group_offsets import OffsetAndMetadata
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition


class MirrorError(OttlaError):
    """A topic cannot be copied or promoted."""


class SourceUnavailableError(MirrorError):
    """A broker of the source cannot be reached, or does not respond."""

    retriable = True


class PartialOffsetsError(SourceUnavailableError):
    """A group's offsets in some ``topics`` cannot be read; ``offsets`` has those of the others."""

    def __init__(
        self, message: str, topics: set[str], offsets: Mapping[TopicPartition, OffsetAndMetadata]
    ) -> None:
        super().__init__(message)
        self.topics = topics
        self.offsets = offsets
