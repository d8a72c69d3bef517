"""The schema by which a topic's keys or values are written."""

from msgspec import Struct

from ottla.common.schemas.model import ResolvedSchema


class WriterSchema(Struct, frozen=True):
    """A registered schema with all that it refers to."""

    id: int
    subject: str
    version: int
    """0 if it is unknown, or if only other subjects have the schema."""
    resolved: ResolvedSchema
    is_kept: bool = False
    """Whether the topic's keys keep this schema, although the subject may have later versions."""

    @property
    def title(self) -> str:
        """Names it in a message."""
        own = f"version {self.version} of subject {self.subject!r}"
        title = own if self.version else f"schema {self.id}"
        return (
            title + " (which the topic's keys keep; see its setting key.schema.id)" * self.is_kept
        )
