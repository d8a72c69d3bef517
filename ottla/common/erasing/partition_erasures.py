"""The erasures of one partition, in a form that a child process can be sent."""

from collections.abc import Iterable
from typing import Self

from msgspec import Struct

from ottla.common.erasing.decoding import ContentDecoder, StoredSchemas
from ottla.common.erasing.filter import Eraser
from ottla.model.erasures import Erasure
from ottla.model.ids import TopicId
from ottla.model.registry import Registry


class PartitionErasures(Struct, frozen=True):
    """Some of the erasures that reach a partition, with the schemas that they may need."""

    erasures: tuple[Erasure, ...]
    topic_id: TopicId
    partition: int
    schemas: StoredSchemas

    @classmethod
    def of(
        cls, erasures: Iterable[Erasure], topic_id: TopicId, partition: int, registry: Registry
    ) -> Self:
        """Only erasures that select by a field get the schemas of ``registry``."""
        erasures = tuple(erasures)
        has_fields = any(each.has_fields for each in erasures)
        schemas = StoredSchemas.of(registry) if has_fields else StoredSchemas()
        return cls(erasures, topic_id, partition, schemas)

    def __bool__(self) -> bool:
        """Whether there are any."""
        return bool(self.erasures)

    def eraser(self) -> Eraser:
        """Return their filter."""
        return Eraser(self.erasures, self.topic_id, self.partition, ContentDecoder(self.schemas))
