"""The check of the topic setting ``schema.id.required``. It reads only the id, not the data."""

from collections.abc import Collection
from functools import cached_property
from typing import Final

from ottla.common.record.builder import Headers
from ottla.common.schemas.codec.framing import Part, SchemaId, frame_of
from ottla.model.errors import InvalidRecordError
from ottla.model.registry import Registry

_PARTS: Final[tuple[Part, ...]] = ("key", "value")


class UnknownSchemaIdError(InvalidRecordError):
    """A record's schema is not in its subject, or not yet in this broker's metadata."""


class RequiredIds:
    """The schemas that the records of one topic may have, in one state of the registry."""

    def __init__(self, topic: str, parts: Collection[str], registry: Registry) -> None:
        """``parts`` has ``key``, ``value`` or both."""
        self._subjects = [_Subject(topic, part, registry) for part in _PARTS if part in parts]

    def rejection(
        self, key: bytes | None, value: bytes | None, headers: Headers
    ) -> InvalidRecordError | None:
        """Return why the topic does not accept a record. Tombstones and null keys pass."""
        if value is None:
            return None
        for subject in self._subjects:
            data = key if subject.part == "key" else value
            if data is not None and (error := subject.rejection(data, headers)) is not None:
                return error
        return None


class _Subject:
    def __init__(self, topic: str, part: Part, registry: Registry) -> None:
        self.part: Final = part
        self._name = f"{topic}-{part}"
        self._registry = registry
        self._accepted: set[SchemaId] = set()

    def rejection(self, data: bytes, headers: Headers) -> InvalidRecordError | None:
        if (frame := frame_of(data, headers, self.part)) is None:
            return InvalidRecordError(
                f"its {self.part} has no schema id, which the topic requires (schema.id.required); "
                f"serialize it with a schema of subject {self._name!r}"
            )
        schema_id = frame.schema_id
        if schema_id in self._accepted:
            return None
        if not self._has(schema_id):
            return UnknownSchemaIdError(
                f"its {self.part} has schema {schema_id}, which is not a version of subject "
                f"{self._name!r}; register it there, because the topic sets schema.id.required"
            )
        self._accepted.add(schema_id)
        return None

    def _has(self, schema_id: SchemaId) -> bool:
        if isinstance(schema_id, int):
            return self._name in (self._registry.users.get(schema_id) or ())
        return schema_id.bytes in self._guids

    @cached_property
    def _guids(self) -> frozenset[bytes]:
        schemas, versions = self._registry.schemas, self._registry.subject(self._name).versions
        return frozenset(schemas[version.schema_id].guid_bytes for version in versions)
