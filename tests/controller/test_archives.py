"""The controller commits only the current leader's next manifest, and guards topic settings."""

import pytest

from ottla.controller.requests import (
    AdvanceArchiveStart,
    ChangeArchive,
    ReadmitVoter,
    RenewArchiveClaim,
)
from ottla.controller.state_machine import MetadataStateMachine
from ottla.controller.topics import TopicDefaults
from ottla.model.administration import ConfigChange
from ottla.model.archive import Archive, ArchivedEpoch, ArchiveEntry
from ottla.model.errors import (
    FencedLeaderEpochError,
    InvalidRequestError,
    InvalidUpdateVersionError,
)
from tests.controller.metadata import Metadata, registration

ARCHIVED = {"remote.storage.enable": "true"}
COMPACTED = {"cleanup.policy": "compact"}
MANIFEST = ArchiveEntry(**dict.fromkeys(ArchiveEntry.__struct_fields__, 1) | {"name": "page"})
WITH_STORE = TopicDefaults(broker_configs={"archive.location": "/archive"})
EMBEDDED = TopicDefaults(broker_configs={**WITH_STORE.broker_configs, "archive.embedded": "true"})


class Archiving(Metadata):
    def __init__(self, **options):
        super().__init__(**options)
        for broker in (1, 2):
            self.start(broker, directory=broker)
        self.claim("first")
        self.create("web", replication_factor=2, configs=ARCHIVED)
        self.advance(0)

    def claim(self, claim):
        self.submit(RenewArchiveClaim(prefix="prefix", claim=claim))
        return self.machine.image.archive.claims

    def leader(self):
        epoch = self.partition("web").leader_epoch
        return {"topic_id": self.topic("web").topic_id, "partition": 0, "leader_epoch": epoch}

    def advance(self, offset):
        self.submit(AdvanceArchiveStart(**self.leader(), start_offset=offset))

    def change(self, version, end_offset, leader=None):
        archive = Archive(
            version=version,
            start_offset=0,
            end_offset=end_offset,
            manifest=MANIFEST,
            epochs=(ArchivedEpoch(0, 0),),
        )
        self.submit(ChangeArchive(**(leader or self.leader()), archive=archive))

    def offsets(self):
        archive = self.partition("web").archive
        return archive.start_offset, archive.end_offset

    def error_of(self, **configs):
        changes = (ConfigChange(key.replace("_", "."), value) for key, value in configs.items())
        return str(self.alter("web", *changes).error or "")


@pytest.fixture
def metadata():
    return Archiving()


def test_manifest_of_a_deposed_leader_is_rejected(metadata):
    deposed = metadata.leader()
    metadata.fence(metadata.partition("web").leader)

    with pytest.raises(FencedLeaderEpochError):
        metadata.change(1, 10, deposed)


@pytest.mark.parametrize("version", [1, 3])
def test_manifest_that_does_not_follow_the_current_one_is_rejected(metadata, version):
    metadata.change(1, 10)

    with pytest.raises(InvalidUpdateVersionError):
        metadata.change(version, 20)


@pytest.mark.parametrize(("deleted_to", "offsets"), [(5, (5, 20)), (15, (15, 20)), (25, (25, 25))])
def test_upload_does_not_undo_a_deletion_that_overtook_it(metadata, deleted_to, offsets):
    metadata.change(1, 10)
    metadata.advance(deleted_to)

    metadata.change(2, 20)

    assert metadata.offsets() == offsets


def test_archive_survives_an_election_and_a_snapshot(metadata):
    metadata.change(1, 10)
    archive = metadata.partition("web").archive
    metadata.fence(metadata.partition("web").leader)
    restored = MetadataStateMachine()

    restored.restore(metadata.machine.image.metadata_offset, metadata.machine.snapshot())

    assert restored.image == metadata.machine.image
    assert metadata.partition("web").archive == archive


def test_claims_are_kept_while_one_data_directory_remains(metadata):
    metadata.fence(1)
    metadata.start(1, incarnation=2, directory=11)

    assert metadata.claim("second") == ("first", "second")


def test_cluster_on_other_data_directories_gives_up_the_claims_of_its_source(metadata):
    metadata.fence(1, 2)
    metadata.start(1, incarnation=2, directory=11)

    assert metadata.claim("second") == ("second",)


def start_voter(metadata, broker, directory):
    if is_known := broker in metadata.machine.image.brokers:
        directory_id = registration(broker, directory=directory).directory_id
        metadata.submit(ReadmitVoter(broker_id=broker, directory_id=directory_id))
    metadata.register(broker, incarnation=1 + is_known, directory=directory, voter=True)
    metadata.unfence(broker)


@pytest.mark.parametrize(("directory", "claims"), [(2, ("first", "third")), (12, ("third",))])
def test_one_new_directory_among_three_voters_does_not_decide_whether_it_is_a_copy(
    directory, claims
):
    metadata = Metadata()
    for broker in (1, 2, 3):
        start_voter(metadata, broker, broker)
    Archiving.claim(metadata, "first")
    metadata.fence(1, 2, 3)
    start_voter(metadata, 1, 11)

    with pytest.raises(InvalidRequestError, match="too few brokers are serving"):
        Archiving.claim(metadata, "second")
    start_voter(metadata, 2, directory)

    assert Archiving.claim(metadata, "third") == claims


def test_copy_of_a_cluster_keeps_the_claims_that_were_copied_with_an_embedded_archive():
    metadata = Archiving(defaults=EMBEDDED)
    metadata.fence(1, 2)
    metadata.start(1, incarnation=2, directory=11)

    assert metadata.claim("second") == ("first", "second")


def test_embedded_archive_accepts_the_settings_as_earlier_versions_did():
    metadata = Archiving(defaults=EMBEDDED)
    metadata.create("__scheduled_records")
    enable = ConfigChange("remote.storage.enable", "true")

    assert metadata.create("keys", configs=ARCHIVED | COMPACTED).error is None
    assert metadata.alter("__scheduled_records", enable).error is None


def test_records_in_an_embedded_archive_cannot_be_compacted():
    metadata = Archiving(defaults=EMBEDDED)
    metadata.change(1, 10)

    assert "while it has archived records" in metadata.error_of(cleanup_policy="compact")


def test_compacted_topic_cannot_be_archived():
    error = (
        Metadata(brokers=1, defaults=WITH_STORE).create("keys", configs=ARCHIVED | COMPACTED).error
    )

    assert "cannot be both compacted and archived" in str(error)


def test_internal_topic_cannot_be_archived():
    metadata = Metadata(brokers=1, defaults=WITH_STORE)
    metadata.create("__scheduled_records")

    result = metadata.alter("__scheduled_records", ConfigChange("remote.storage.enable", "true"))

    assert "internal topic" in str(result.error)


def test_cluster_without_a_store_accepts_the_settings_as_earlier_versions_did():
    assert Metadata(brokers=1).create("keys", configs=ARCHIVED | COMPACTED).error is None


def test_topic_that_was_compacted_and_archived_before_the_store_can_still_be_altered():
    metadata = Metadata(brokers=1)
    metadata.create("keys", configs=ARCHIVED | COMPACTED)
    metadata.submit(RenewArchiveClaim(prefix="prefix", claim="first"))

    assert metadata.alter("keys", ConfigChange("retention.ms", "1")).error is None


def test_topic_can_be_compacted_only_when_its_archived_records_are_gone(metadata):
    metadata.change(1, 10)
    settings = {"remote_storage_enable": "false", "cleanup_policy": "compact"}
    assert "while it has archived records" in metadata.error_of(**settings)

    metadata.advance(10)

    assert metadata.error_of(**settings) == ""
    with pytest.raises(InvalidRequestError, match="is compacted"):
        metadata.change(2, 20)


def test_compacted_topic_can_still_drop_the_expired_chunks_from_its_manifest(metadata):
    metadata.change(1, 10)
    metadata.advance(10)
    assert metadata.error_of(remote_storage_enable="false", cleanup_policy="compact") == ""

    metadata.change(2, 10)

    assert metadata.partition("web").archive.version == 2
