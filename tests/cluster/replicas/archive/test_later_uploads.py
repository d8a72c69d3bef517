"""Uploads and topics that the metadata lacks are marked if they may have been committed."""

from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.replicas.archive.later_uploads import LaterUploads
from ottla.common.runtime.objects import StoreError
from ottla.model.archive import Archive, ClusterArchive
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from ottla.storage.uuid_text import uuid_to_text
from tests.cluster.replicas.archive.directory import Directory, archive_of
from tests.cluster.world import broker

WEB = SimpleNamespace(topic_id=UUID(int=1), topic_partition=TopicPartition("web", 0))
UNKNOWN_ID = UUID(int=2)


class Site(Directory):
    """Is the objects, the claims and the metadata. The archive has version 1."""

    prefix = "shop"

    def __init__(self):
        super().__init__()
        self.store, self.foreign_claims, self.is_own_store = self.bucket.client(), [], True
        self.archive = archive_of(self.page(self.chunk(0, 1)))
        self.image = ClusterImage(cluster_id="shop", topic_names={WEB.topic_id: "web"})
        self.newer_archive = self.newer_image = None
        self.later = LaterUploads(self, self, self)
        for child in (uuid_to_text(WEB.topic_id), uuid_to_text(UNKNOWN_ID), "claims"):
            self.bucket.put(f"shop/{child}/object", b"")

    def committed(self, _partition):
        return self.archive

    def directory(self, _partition):
        return "web"

    async def check_identity(self):
        if not self.is_own_store:
            raise StoreError("the store has no identity")

    async def foreign(self):
        return self.foreign_claims

    async def wait(self):
        self.archive = self.newer_archive or self.archive
        self.image = self.newer_image or self.image

    async def kept_of(self, *versions):
        """Store an upload of each version, and return the markers after a search."""
        for version in versions:
            self.chunk(1, 2, version=version)
        await self.later.keep_uploads(WEB)
        return self.markers()

    async def kept_topics(self):
        await self.later.keep_topics()
        return [each for each in self.bucket.objects if each.endswith("/kept")]


@pytest.fixture
def site():
    return Site()


async def test_upload_of_only_the_next_version_has_failed(site):
    assert await site.kept_of(2) == []


async def test_first_upload_of_an_archive_may_fail_too(site):
    site.archive = Archive(start_offset=0, end_offset=0)

    assert await site.kept_of(1) == []


async def test_partition_without_an_archive_is_not_searched(site):
    site.archive = None

    assert await site.kept_of(2, 3) == []


@pytest.mark.parametrize("version", [1, 254, 255])
async def test_two_later_versions_are_kept_in_any_folders(site, version, events):
    site.archive = replace(site.archive, version=version)

    kept = await site.kept_of(version, version + 1, version + 2)

    assert kept == [f"{version + 1}-0-u", f"{version + 2}-0-u"]
    assert [each["uploads"] for each in events("archive.later_uploads_kept")] == [2]


async def test_folders_of_committed_versions_are_not_listed(site):
    site.archive = replace(site.archive, version=255)

    assert (await site.kept_of(255), site.bucket.calls["list"]) == ([], 0)


async def test_metadata_is_not_awaited_without_later_uploads(site):
    site.newer_archive = replace(site.archive, version=2)

    assert (await site.kept_of(), site.archive.version) == ([], 1)


async def test_next_version_is_kept_if_the_committed_root_was_collected(site):
    site.lose(site.archive.manifest)

    assert await site.kept_of(2) == ["2-0-u"]


async def test_next_version_is_kept_beside_a_foreign_claim(site):
    site.foreign_claims = ["other"]

    assert await site.kept_of(2) == ["2-0-u"]


@pytest.mark.parametrize(
    ("voters", "known", "is_copy"),
    [(3, [0], True), (3, [0, 1], False), (2, [0], False), (1, [1, 2], True), (3, [], False)],
)
async def test_cluster_is_a_copy_if_most_voters_have_new_disks(site, voters, known, is_copy):
    site.image = replace(
        site.image,
        brokers={n: replace(broker(n), directory_id=bytes([n])) for n in range(4)},
        voter_ids=tuple(range(voters)),
        archive=ClusterArchive(prefix="shop", directory_ids=tuple(bytes([n]) for n in known)),
    )

    assert (bool(await site.kept_of(2)), bool(await site.kept_topics())) == (is_copy, is_copy)


@pytest.mark.parametrize(("version", "kept"), [(2, ["3-0-u", "4-0-u"]), (3, []), (4, [])])
async def test_uploads_that_another_leader_has_just_committed_are_not_kept(site, version, kept):
    site.newer_archive = replace(site.archive, version=version)

    assert await site.kept_of(2, 3, 4) == kept


async def test_existing_marker_is_not_written_again(site):
    site.keep("2-0-u")
    site.bucket.deny("web/kept/2-0-u")

    assert await site.kept_of(2, 3) == ["2-0-u", "3-0-u"]


async def test_partition_is_searched_once(site):
    await site.kept_of()
    await site.kept_topics()

    assert await site.kept_of(2, 3) == []


async def test_failed_search_is_repeated(site):
    site.bucket.deny("web/kept/3-0-u")
    with pytest.raises(StoreError):
        await site.kept_of(2, 3)
    site.bucket.denied.clear()

    assert await site.kept_of() == ["2-0-u", "3-0-u"]


async def test_only_unknown_topics_are_kept_beside_a_foreign_claim(site):
    site.foreign_claims = ["other"]

    assert await site.kept_topics() == [f"shop/{uuid_to_text(UNKNOWN_ID)}/kept"]


async def test_topics_are_searched_once(site):
    await site.kept_topics()
    site.foreign_claims = ["other"]

    assert await site.kept_topics() == []


async def test_topics_are_not_searched_in_another_store(site):
    site.is_own_store = False

    with pytest.raises(StoreError, match="identity"):
        await site.kept_topics()


async def test_topic_that_was_just_created_is_not_unknown(site):
    site.newer_image = replace(site.image, topic_names={WEB.topic_id: "web", UNKNOWN_ID: "new"})

    assert await site.later.unknown_topics() == []
