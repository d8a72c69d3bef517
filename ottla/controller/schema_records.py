"""The schema registry's records in the metadata log: how they are made, and replayed."""

import sys
from bisect import bisect_left, insort
from collections.abc import Iterator
from typing import Final

from ottla.model.registry import (
    EMPTY_REGISTRY,
    NO_SUBJECT,
    Registry,
    SchemaContent,
    StoredReference,
    StoredVersion,
    Subject,
)
from ottla.model.shared_map import with_members
from ottla.v1 import metadata_record_pb2 as pb

REGISTRY_KINDS: Final = (
    "schema_added",
    "schema_retired",
    "schema_version_changed",
    "schema_settings_changed",
    "schema_ids_changed",
)


def schema_added(schema_id: int, schema: SchemaContent) -> pb.MetadataRecord:
    """The id has this schema, and no lower id is given out any more."""
    added = pb.SchemaAdded(
        schema_id=schema_id,
        schema_type=schema.schema_type,
        compressed_text=schema.compressed_text,
        size_bytes=schema.size_bytes,
        fingerprint=schema.fingerprint,
        normal_fingerprint=schema.normal_fingerprint,
        references=(pb.SchemaAdded.Reference(**each._asdict()) for each in schema.references),
        imported_guid=schema.imported_guid,
    )
    return pb.MetadataRecord(schema_added=added)


def schema_retired(schema_id: int, fingerprint: bytes) -> pb.MetadataRecord:
    """The schema, which no version has, is removed."""
    return pb.MetadataRecord(
        schema_retired=pb.SchemaRetired(schema_id=schema_id, fingerprint=fingerprint)
    )


def version_changed(subject: str, version: StoredVersion) -> pb.MetadataRecord:
    """The subject has this version."""
    return pb.MetadataRecord(
        schema_version_changed=pb.SchemaVersionChanged(
            subject=subject,
            version=version.number,
            schema_id=version.schema_id,
            deleted=version.is_deleted,
        )
    )


def version_removed(subject: str, number: int) -> pb.MetadataRecord:
    """The version is permanently deleted."""
    return pb.MetadataRecord(
        schema_version_changed=pb.SchemaVersionChanged(subject=subject, version=number)
    )


def settings_changed(subject: str, *, compatibility: str, mode: str) -> pb.MetadataRecord:
    """The subject has these settings; an empty name means the registry."""
    return pb.MetadataRecord(
        schema_settings_changed=pb.SchemaSettingsChanged(
            subject=subject, compatibility=compatibility, mode=mode
        )
    )


def ids_changed(*, next_id: int, retired_below: int) -> pb.MetadataRecord:
    """See the fields of :class:`~ottla.model.registry.Registry`."""
    return pb.MetadataRecord(
        schema_ids_changed=pb.SchemaIdsChanged(next_id=next_id, retired_below=retired_below)
    )


def snapshot_records(registry: Registry) -> Iterator[pb.MetadataRecord]:
    """Return the records that rebuild a registry, in a canonical order; none for an unused one."""
    if registry.next_id != EMPTY_REGISTRY.next_id:
        yield ids_changed(next_id=registry.next_id, retired_below=registry.retired_below)
    if registry.compatibility or registry.mode:
        yield settings_changed("", compatibility=registry.compatibility, mode=registry.mode)
    for schema_id in sorted(registry.retired):
        yield schema_retired(schema_id, registry.retired[schema_id])
    for schema_id in sorted(registry.schemas):
        yield schema_added(schema_id, registry.schemas[schema_id])
    for name in sorted(registry.subjects):
        subject = registry.subjects[name]
        if subject.compatibility or subject.mode:
            yield settings_changed(name, compatibility=subject.compatibility, mode=subject.mode)
        for version in subject.versions:
            yield version_changed(name, version)


class RegistryReplay:
    """The part of :class:`~ottla.controller.state.Replay` for the records in ``REGISTRY_KINDS``."""

    def __init__(self, before: Registry) -> None:
        self._before = before
        self._schemas: dict[int, SchemaContent | None] = {}
        self._retired: dict[int, bytes | None] = {}
        self._ids: dict[bytes, tuple[int, ...] | None] = {}
        self._users: dict[int, list[str]] = {}
        self._guids: dict[tuple[bytes, int], bool] = {}
        self._importers: dict[tuple[str, int], bool] = {}
        self._versions: dict[str, list[StoredVersion]] = {}
        self._settings: dict[str, tuple[str, str]] = {}
        self._next_id = before.next_id
        self._retired_below = before.retired_below
        self._size_bytes = before.size_bytes
        self._version_count = before.version_count

    def record(self, kind: str, record: pb.MetadataRecord) -> None:
        """Replay one record."""
        if kind == "schema_added":
            self._add(record.schema_added)
        elif kind == "schema_version_changed":
            self._change_version(record.schema_version_changed)
        elif kind == "schema_retired":
            self._retire(record.schema_retired)
        elif kind == "schema_settings_changed":
            changed = record.schema_settings_changed
            self._settings[changed.subject] = changed.compatibility, changed.mode
        else:
            self._change_ids(record.schema_ids_changed)

    def registry(self) -> Registry:
        """Return the registry after the records."""
        before = self._before
        compatibility, mode = self._settings.pop("", (before.compatibility, before.mode))
        return Registry(
            schemas=before.schemas.changed(self._schemas),
            subjects=before.subjects.changed(
                {name: self._subject(name) for name in (*self._versions, *self._settings)}
            ),
            compatibility=compatibility,
            mode=mode,
            next_id=self._next_id,
            retired=before.retired.changed(self._retired),
            retired_below=self._retired_below,
            ids=before.ids.changed(self._ids),
            users=before.users.changed(
                {schema_id: tuple(names) or None for schema_id, names in self._users.items()}
            ),
            guids=with_members(before.guids, self._guids),
            importers=with_members(before.importers, self._importers),
            size_bytes=self._size_bytes,
            version_count=self._version_count,
        )

    def _subject(self, name: str) -> Subject | None:
        before = self._before.subject(name)
        subject = Subject(
            tuple(self._versions.get(name, before.versions)),
            *self._settings.get(name, (before.compatibility, before.mode)),
        )
        return None if subject == NO_SUBJECT else subject

    def _add(self, record: pb.SchemaAdded) -> None:
        schema_id, fingerprint = record.schema_id, record.fingerprint
        assert self._schema(schema_id) is None, schema_id
        self._schemas[schema_id] = schema = SchemaContent(
            sys.intern(record.schema_type),
            record.compressed_text,
            record.size_bytes,
            fingerprint,
            record.normal_fingerprint,
            tuple([StoredReference(r.name, r.subject, r.version) for r in record.references]),
            record.imported_guid,
        )
        if (retired := self._before.retired.get(schema_id)) is not None:
            assert retired == fingerprint, f"id {schema_id} is reused"
            self._retired[schema_id] = None
        self._ids[fingerprint] = tuple(sorted((*self._ids_of(fingerprint), schema_id)))
        self._next_id = max(self._next_id, schema_id + 1)
        self._index(schema_id, schema, is_present=True)
        self._size_bytes += record.size_bytes

    def _retire(self, record: pb.SchemaRetired) -> None:
        schema_id = record.schema_id
        self._retired[schema_id] = record.fingerprint
        if (schema := self._schema(schema_id)) is None:
            return  # in a snapshot
        assert not self._users_of(schema_id), record
        self._schemas[schema_id] = None
        others = tuple(each for each in self._ids_of(schema.fingerprint) if each != schema_id)
        self._ids[schema.fingerprint] = others or None
        self._index(schema_id, schema, is_present=False)
        self._size_bytes -= schema.size_bytes

    def _index(self, schema_id: int, schema: SchemaContent, *, is_present: bool) -> None:
        self._guids[schema.guid_bytes, schema_id] = is_present
        for reference in schema.references:
            self._importers[reference.subject, schema_id] = is_present

    def _change_version(self, record: pb.SchemaVersionChanged) -> None:
        name, number, schema_id = record.subject, record.version, record.schema_id
        if (versions := self._versions.get(name)) is None:
            versions = self._versions[name] = list(self._before.subject(name).versions)
        index = bisect_left(versions, (number,))
        exists = index < len(versions) and versions[index].number == number
        if not schema_id:
            assert exists, record
            self._users_of(versions.pop(index).schema_id).remove(name)
            self._version_count -= 1
        elif exists:
            assert versions[index].schema_id == schema_id, record
            versions[index] = StoredVersion(number, schema_id, record.deleted)
        else:
            assert self._schema(schema_id) is not None, record
            versions.insert(index, StoredVersion(number, schema_id, record.deleted))
            insort(self._users_of(schema_id), name)
            self._version_count += 1

    def _change_ids(self, record: pb.SchemaIdsChanged) -> None:
        assert record.next_id >= self._next_id, record
        assert record.retired_below >= self._retired_below, record
        self._next_id, self._retired_below = record.next_id, record.retired_below
        for schema_id in (*self._before.retired, *self._retired):
            if schema_id < record.retired_below:
                self._retired[schema_id] = None

    def _schema(self, schema_id: int) -> SchemaContent | None:
        if schema_id in self._schemas:
            return self._schemas[schema_id]
        return self._before.schemas.get(schema_id)

    def _ids_of(self, fingerprint: bytes) -> tuple[int, ...]:
        if fingerprint in self._ids:
            return self._ids[fingerprint] or ()
        return self._before.ids.get(fingerprint) or ()

    def _users_of(self, schema_id: int) -> list[str]:
        if (users := self._users.get(schema_id)) is None:
            users = self._users[schema_id] = list(self._before.users.get(schema_id) or ())
        return users
