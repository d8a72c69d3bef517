"""The controller keeps one history of schemas, never reuses an id, and rejects stale checks."""

import zlib

import pytest

from ottla.controller import schema_records
from ottla.controller.decisions import decided
from ottla.controller.requests import (
    ConfigureRegistry,
    DeleteSchemaVersions,
    RegisterSchema,
    ReserveSchemaIds,
)
from ottla.controller.schemas import (
    RETIRED_IDS_MAX,
    SCHEMA_STORED_BYTES_MAX,
    SCHEMAS_BYTES_MAX,
    SUBJECT_VERSIONS_MAX,
)
from ottla.controller.state_machine import MetadataStateMachine
from ottla.model.registry import (
    EMPTY_REGISTRY,
    LATEST,
    NUMBER_MAX,
    Code,
    SchemaContent,
    StoredReference,
    StoredVersion,
)
from ottla.model.replacing import replace
from tests.controller.metadata import Metadata


def content(text, *references):
    stored = tuple(StoredReference("name", *each) for each in references)
    return SchemaContent(
        "AVRO", zlib.compress(text.encode()), len(text), text.encode(), b"", stored
    )


class Cluster(Metadata):
    @property
    def registry(self):
        return self.machine.image.registry

    def checked(self, subject, schema, **fields):
        """Return the request of a broker that has compared the schema with every version."""
        registry = self.registry
        schema = content(schema) if isinstance(schema, str) else schema
        return RegisterSchema(
            subject=subject,
            schema=schema,
            reference_ids=tuple(
                registry.version(each.subject, each.version, deleted=True).schema_id
                for each in schema.references
            ),
            compatibility=registry.compatibility_of(subject),
            compared_ids=tuple(each.schema_id for each in registry.subject(subject).versions),
            **fields,
        )

    def add(self, subject, schema, **fields):
        """Return the id and the version, or the error's code."""
        result = self.submit(self.checked(subject, schema, **fields))
        return result.error_code or (result.schema_id, *result.versions)

    def delete(self, subject, version=None, *, permanent=False):
        request = DeleteSchemaVersions(subject=subject, version=version, permanent=permanent)
        result = self.submit(request)
        return result.error_code or result.versions

    def remove(self, subject, version=None):
        assert self.delete(subject, version) == self.delete(subject, version, permanent=True)

    def configure(self, subject=None, **fields):
        return self.submit(ConfigureRegistry(subject=subject, **fields)).error_code


@pytest.fixture
def cluster():
    """Every test also shows that a snapshot restores the state, with its derived indexes."""
    cluster = Cluster()
    yield cluster
    restored = MetadataStateMachine()
    restored.restore(cluster.machine.image.metadata_offset, cluster.machine.snapshot())
    assert restored.image.registry == cluster.registry
    assert restored.snapshot() == cluster.machine.snapshot()


def test_unused_registry_adds_nothing_to_a_snapshot():
    assert list(schema_records.snapshot_records(EMPTY_REGISTRY)) == []


def test_schema_has_one_id_in_all_subjects_and_one_version_in_each(cluster):
    added = [cluster.add(*each) for each in ("ax", "ay", "by", "ax")]

    assert added == [(1, 1), (2, 2), (2, 1), (1, 1)]


def test_check_is_stale_after_another_version(cluster):
    cluster.add("a", "first")
    request = cluster.checked("a", "mine")
    cluster.add("a", "theirs")

    assert cluster.submit(request).is_stale
    assert len(cluster.registry.subject("a").versions) == 2


def test_check_is_stale_after_the_level_has_changed(cluster):
    cluster.add("a", "first")
    request = cluster.checked("a", "mine")
    cluster.configure(compatibility="FULL")

    assert cluster.submit(request).is_stale


def test_check_is_stale_after_a_reference_has_changed_its_meaning(cluster):
    cluster.add("base", "old")
    request = cluster.checked("a", content("user", ("base", 1)))
    cluster.remove("base")
    cluster.add("base", "new")

    assert cluster.submit(request).is_stale


def test_check_is_not_stale_after_changes_of_other_subjects(cluster):
    request = cluster.checked("a", "mine")
    cluster.add("b", "theirs")

    assert cluster.submit(request).schema_id == 2


@pytest.mark.parametrize(
    ("version", "too_early", "repeated"),
    [
        (None, Code.SUBJECT_NOT_SOFT_DELETED, Code.SUBJECT_SOFT_DELETED),
        (1, Code.VERSION_NOT_SOFT_DELETED, Code.VERSION_SOFT_DELETED),
        (LATEST, Code.VERSION_NOT_SOFT_DELETED, Code.VERSION_SOFT_DELETED),
    ],
)
def test_deletion_is_first_soft_and_then_permanent(cluster, version, too_early, repeated):
    cluster.add("a", "x")

    assert cluster.delete("a", version, permanent=True) == too_early
    assert (cluster.delete("a", version), cluster.delete("a", version)) == ((1,), repeated)
    assert cluster.registry.schemas[1].text == "x"
    assert cluster.delete("a", version, permanent=True) == (1,)
    assert cluster.delete("a", version, permanent=True) == Code.SUBJECT_NOT_FOUND
    assert (len(cluster.registry.schemas), cluster.registry.size_bytes) == (0, 0)


def test_schema_is_kept_while_another_subject_has_it(cluster):
    cluster.add("a", "x")
    cluster.add("b", "x")

    cluster.remove("a")

    assert cluster.registry.versions_of(1) == [("b", StoredVersion(1, 1))]


def test_soft_deleted_schema_returns_with_its_id_as_a_new_version(cluster):
    cluster.add("a", "x")
    cluster.delete("a")

    assert cluster.add("a", "x") == (1, 2)
    cluster.delete("a")
    assert cluster.delete("a", permanent=True) == (1, 2)


def test_deleting_a_subject_removes_its_level(cluster):
    cluster.add("a", "x")
    cluster.configure("a", compatibility="NONE")

    cluster.delete("a")

    assert cluster.registry.compatibility_of("a") == "BACKWARD"


def test_id_of_a_removed_schema_is_given_to_no_other(cluster):
    cluster.add("a", "x")
    cluster.remove("a")

    assert cluster.add("a", "y") == (2, 1)
    cluster.configure("b", mode="IMPORT")
    assert cluster.add("b", "z", schema_id=1) == Code.NOT_PERMITTED
    assert cluster.add("b", "x", schema_id=1) == (1, 1)


@pytest.mark.slow
def test_ids_stay_retired_when_their_fingerprints_are_discarded(cluster):
    cluster.submit(ReserveSchemaIds(next_id=RETIRED_IDS_MAX + 1))
    retired = ((schema_records.schema_retired(n + 1, b"old"),) for n in range(RETIRED_IDS_MAX))
    cluster.carry_out(decided(cluster.machine.state, None, *retired))
    cluster.add("a", "x")

    cluster.remove("a")

    cluster.configure(mode="IMPORT")
    assert not cluster.registry.retired
    assert cluster.add("a", "y", schema_id=7) == Code.NOT_PERMITTED


def test_referenced_version_outlives_its_referrers(cluster):
    cluster.add("base", "x")
    cluster.add("a", content("y", ("base", 1)))

    assert cluster.delete("base") == cluster.delete("base", 1) == Code.STILL_REFERENCED
    cluster.delete("a")
    assert cluster.delete("base") == (1,)
    assert cluster.delete("base", permanent=True) == Code.STILL_REFERENCED
    cluster.delete("a", permanent=True)
    assert cluster.delete("base", permanent=True) == (1,)


def test_subject_that_references_itself_can_be_deleted(cluster):
    cluster.add("a", "x")
    cluster.add("a", content("y", ("a", 1)))

    cluster.remove("a")

    assert not cluster.registry.schemas


def test_import_keeps_ids_and_versions_in_any_order_and_can_be_repeated(cluster):
    cluster.configure(mode="IMPORT")
    wanted = [("y", 40, 5), ("x", 7, 2), ("x", 8, 3)]

    for _ in range(2):
        added = [cluster.add("a", text, schema_id=i, version=v) for text, i, v in wanted]
        assert added == [(40, 5), (7, 2), (8, 3)]
        cluster.delete("a", 2)

    cluster.configure(mode="READWRITE")
    assert cluster.add("a", "z") == (41, 6)


def test_import_overwrites_nothing(cluster):
    cluster.configure(mode="IMPORT")
    cluster.add("a", "x", schema_id=7, version=1)

    assert cluster.add("b", "y", schema_id=7) == Code.NOT_PERMITTED
    assert cluster.add("a", "y", schema_id=8, version=1) == Code.NOT_PERMITTED


def test_ids_are_specified_in_import_mode_and_only_there(cluster):
    cluster.configure("a", mode="IMPORT")

    assert cluster.add("a", "x") == cluster.add("b", "x", schema_id=3) == Code.NOT_PERMITTED


@pytest.mark.parametrize("subject", [None, "a"])
def test_import_mode_beside_schemas_needs_force(cluster, subject):
    cluster.add("a", "x")

    assert cluster.configure(subject, mode="IMPORT") == Code.NOT_PERMITTED
    assert not cluster.configure(subject, mode="IMPORT", force=True)
    assert not cluster.configure(subject, mode="IMPORT")


def test_read_only_mode_allows_only_known_schemas_and_another_mode(cluster):
    cluster.add("a", "x")
    cluster.configure(mode="READONLY")

    rejected = {
        cluster.add("a", "y"),
        cluster.delete("a"),
        cluster.configure("a", compatibility="NONE"),
    }

    assert (rejected, cluster.add("a", "x")) == ({Code.NOT_PERMITTED}, (1, 1))
    cluster.configure("a", mode="READWRITE")
    assert cluster.add("a", "y") == (2, 2)
    cluster.configure(mode="READONLY_OVERRIDE")
    assert cluster.add("a", "z") == Code.NOT_PERMITTED


def test_reserved_ids_are_skipped_and_never_released(cluster):
    cluster.submit(ReserveSchemaIds(next_id=100))
    cluster.submit(ReserveSchemaIds(next_id=5))

    assert cluster.add("a", "x") == (100, 1)


def test_highest_id_and_version_do_not_overflow(cluster):
    cluster.configure(mode="IMPORT")
    cluster.add("a", "x", schema_id=NUMBER_MAX, version=NUMBER_MAX)

    assert cluster.add("a", "y", schema_id=1) == Code.INVALID_VERSION
    cluster.configure(mode="READWRITE")
    assert cluster.add("b", "y") == Code.NOT_PERMITTED


@pytest.mark.parametrize("name", ["", "a\0b", "x" * 513, ":.context:a"])
def test_invalid_subject_is_rejected(cluster, name):
    assert cluster.add(name, "x") == cluster.configure(name, mode="IMPORT") == Code.INVALID_SUBJECT


def test_schema_that_fits_in_no_entry_is_rejected(cluster):
    large = replace(content("x"), compressed_text=bytes(SCHEMA_STORED_BYTES_MAX))

    assert cluster.add("a", large) == Code.INVALID_SCHEMA


def test_full_registry_accepts_schemas_again_after_a_permanent_deletion(cluster):
    cluster.add("a", replace(content("x"), size_bytes=SCHEMAS_BYTES_MAX))

    assert cluster.add("b", "y") == Code.NOT_PERMITTED
    cluster.remove("a")
    assert cluster.add("b", "y") == (2, 1)


@pytest.mark.slow
def test_versions_of_a_subject_are_bounded(cluster):
    cluster.add("a", "x")
    versions = (StoredVersion(n + 1, 1) for n in range(1, SUBJECT_VERSIONS_MAX))
    steps = ((schema_records.version_changed("a", each),) for each in versions)
    cluster.carry_out(decided(cluster.machine.state, None, *steps))

    assert cluster.add("a", "y") == Code.NOT_PERMITTED
