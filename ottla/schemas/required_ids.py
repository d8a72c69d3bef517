"""The check of the topic setting ``schema.id.required``. It reads only the id, not the data."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import Final
from uuid import UUID

from ottla.model.errors import InvalidRecordError
from ottla.model.registry import GUID_BYTES, Registry

_BY_ID: Final = b"\x00"
_BY_GUID: Final = b"\x01"
_ID_END: Final = 5


class UnknownSchemaIdError(InvalidRecordError):
    """A record's schema is not in its subject, or not yet in this broker's metadata."""


class RequiredIds:
    """The schemas that the records of one topic may have, in one state of the registry."""

    def __init__(self, topic: str, parts: Sequence[str], registry: Registry) -> None:
        """``parts`` has ``key``, ``value`` or both."""
        self._subjects = [_Subject(topic, part, registry) for part in parts]

    def rejection(
        self, key: bytes | None, value: bytes | None, headers: Sequence[tuple[str, bytes | None]]
    ) -> InvalidRecordError | None:
        """Return why the topic does not accept a record. Tombstones and missing keys pass."""
        if value is None:
            return None
        for subject in self._subjects:
            data = key if subject.part == "key" else value
            if data is not None and (error := subject.rejection(data, headers)) is not None:
                return error
        return None


class _Subject:
    def __init__(self, topic: str, part: str, registry: Registry) -> None:
        self.part: Final = part
        self._name = f"{topic}-{part}"
        self._header = f"__{part}_schema_id"
        self._registry = registry
        self._accepted: set[bytes] = set()

    def rejection(
        self, data: bytes, headers: Sequence[tuple[str, bytes | None]]
    ) -> InvalidRecordError | None:
        prefix = data[:_ID_END]
        for name, content in headers:  # like deserializers, which prefer the last such header
            if name == self._header and content is not None:
                prefix = content[: 1 + GUID_BYTES if content[:1] == _BY_GUID else _ID_END]
        if prefix in self._accepted:
            return None
        schema: int | UUID
        if prefix[:1] == _BY_ID and len(prefix) == _ID_END:
            schema = int.from_bytes(prefix[1:])
            is_known = self._name in (self._registry.users.find(schema) or ())
        elif prefix[:1] == _BY_GUID and len(prefix) == 1 + GUID_BYTES:
            schema = UUID(bytes=prefix[1:])
            is_known = schema.bytes in self._guids
        else:
            return InvalidRecordError(
                f"its {self.part} has no schema id, which the topic requires (schema.id.required); "
                f"serialize it with a schema of subject {self._name!r}"
            )
        if not is_known:
            return UnknownSchemaIdError(
                f"its {self.part} has schema {schema}, which is not a version of subject "
                f"{self._name!r}; register it there, because the topic sets schema.id.required"
            )
        self._accepted.add(prefix)
        return None

    @cached_property
    def _guids(self) -> frozenset[bytes]:
        schemas, versions = self._registry.schemas, self._registry.subject(self._name).versions
        return frozenset(schemas[version.schema_id].guid_bytes for version in versions)
