"""A bounded number of read failures is remembered, each until a later read disproves it."""

import errno
from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.replicas.archive.cache import ArchiveReadError
from ottla.cluster.replicas.archive.failures import (
    FAILED_PARTITIONS_MAX,
    FAILURES_PER_PARTITION_MAX,
    ReadFailure,
    ReadFailures,
)
from ottla.model.ids import TopicPartition
from tests.cluster.replicas.archive.test_cache import singles
from tests.storage.test_archive_manifest import entry
from tests.support.virtual_time import in_virtual_time

ALL = range(1_000)


def web(number=0):
    return SimpleNamespace(topic_id=UUID(int=1), topic_partition=TopicPartition("web", number))


def failure(offset, message="missing", *, is_of_object=True):
    return ReadFailure(entry(offset, offset + 1), message, is_of_object)


def remembered(*added):
    failures = ReadFailures()
    for each in added:
        failures.add(web(), each)
    return failures


def test_later_failure_of_an_object_replaces_only_its_earlier_one():
    failures = remembered(failure(1), failure(2), failure(1, "damaged"))

    assert failures.within(web(), ALL) == [failure(1, "damaged"), failure(2)]


def test_partition_keeps_its_latest_failures():
    added = [failure(offset) for offset in range(FAILURES_PER_PARTITION_MAX + 1)]

    assert remembered(*added).within(web(), ALL) == added[1:]


def test_partition_with_the_oldest_failure_is_forgotten_beyond_the_limit():
    failures, failed = ReadFailures(), failure(0)

    for number in (*range(FAILED_PARTITIONS_MAX), 0, FAILED_PARTITIONS_MAX):
        failures.add(web(number), failed)

    assert [failures.within(web(n), ALL) for n in range(3)] == [[failed], [], [failed]]


def test_loaded_page_disproves_only_its_own_failure():
    failures = remembered(failure(1), of_store := failure(2, is_of_object=False))

    failures.page_loaded(web(), failure(1).entry)

    assert failures.within(web(), ALL) == [of_store]


@pytest.mark.parametrize("missing", [[], [failure(2)]], ids=["alone", "before a missing object"])
def test_any_download_disproves_the_failures_of_the_store_but_not_those_of_other_objects(missing):
    failures = remembered(failure(1, is_of_object=False), *missing)

    failures.chunk_downloaded(web(1), entry(1, 3))

    assert failures.within(web(), ALL) == missing


@in_virtual_time
async def test_failure_of_the_caches_disk_ends_with_the_download_of_any_chunk():
    site = await singles(2)
    site.disk.fail("append", errno.ENOSPC)
    with pytest.raises(ArchiveReadError):
        await site.fetch(0)
    assert [each.entry for each in site.cache.failures.within(site, ALL)] == site.entries[:1]

    await site.fetch(1)

    assert site.cache.failures.within(site, ALL) == []


@in_virtual_time
async def test_failure_of_a_page_ends_when_the_page_is_loaded():
    site = await singles(1)
    page, load = site.archive.manifest, site.cache.loader(site)
    content = site.bucket.objects.pop(site.name_of(page))
    with pytest.raises(ArchiveReadError):
        await load(page)
    assert [each.entry for each in site.cache.failures.within(site, ALL)] == [page]

    site.bucket.put(site.name_of(page), content)
    await load(page)

    assert site.cache.failures.within(site, ALL) == []
