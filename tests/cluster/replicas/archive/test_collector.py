"""Objects are deleted only if no manifest can name them, after the delay, and never by a copy."""

import asyncio
from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.archive.building import empty_chunk
from ottla.cluster.replicas.archive.collector import DELAYS_PER_SWEEP, DELETED_AT_ONCE
from ottla.cluster.replicas.archive.objects import CACHED_ENTRIES_MAX, ArchiveObjects
from ottla.cluster.replicas.archive.survey import DamagedObjectError
from ottla.common.runtime.objects import ObjectMissingError, StoreError, StoreRejectedError
from ottla.model.archive import Archive, ClusterArchive
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.metadata_levels import LATEST_LEVEL
from ottla.model.replacing import replace
from ottla.storage.chunks.manifest import encode_page
from ottla.storage.chunks.names import ObjectNames, directory_of
from simulation.loop import let_pass
from simulation.machines.store import StoreFaults
from tests.cluster.replicas.archive.keeping import DELAY_MS, SESSION_MS, Keeping
from tests.cluster.world import ME, OTHER, ManualClock, broker, partition
from tests.support.virtual_time import in_virtual_time

WEB_ID, GONE_ID = UUID(int=1), UUID(int=2)


class Site(Keeping):
    """The controller, which leads ``web-0``, whose archive is at version 5 in leader epoch 3."""

    def __init__(self):
        archive = Archive(version=5, start_offset=0, end_offset=0)
        partitions = (replace(partition(leader_epoch=3), archive=archive),)
        self.image = ClusterImage(
            cluster_id="c",
            metadata_level=LATEST_LEVEL,
            controller_id=ME,
            brokers={ME: broker(ME)},
            topics={
                "web": TopicImage(topic_id=WEB_ID, name="web", partitions=partitions, configs={})
            },
            topic_names={WEB_ID: "web"},
        )
        self.web = SimpleNamespace(
            topic_id=WEB_ID,
            topic_partition=TopicPartition("web", 0),
            archive=archive,
            is_leader=False,
            leader=SimpleNamespace(leader_epoch=3),
        )
        self.replicas = SimpleNamespace(partitions={0: self.web})
        self.metadata, self.clock = MetadataCache(self.image), ManualClock()
        self.keep_archive()

    async def publish(self, **changes):
        self.image = replace(self.image, metadata_offset=self.image.metadata_offset + 1, **changes)
        self.metadata.publish(self.image)

    def chunk(self, offset=0, version=1, epoch=0):
        entry = empty_chunk(range(offset, offset + 1), ObjectNames(version, epoch, self.unique()))
        return self._put(entry, b"")

    def page(self, *entries):
        name = ObjectNames(1, 0, self.unique()).next(entries[0].start_offset, "page")
        return self._put(*encode_page(name, entries))

    def _put(self, entry, content):
        self.bucket.put(self.name_of(entry), content)
        return entry

    def name_of(self, entry):
        return f"{self.objects.directory(self.web)}/{entry.name}"

    def has(self, *entries):
        return [self.name_of(each) in self.bucket.objects for each in entries]

    async def commit(self, manifest):
        await self.set_archive(replace(self.web.archive, manifest=manifest, end_offset=9))

    async def sweep(self):
        self.collector.sweep_soon(self.web)
        await self.collect()
        await self.collect()

    def claim_names(self):
        return list(self.bucket.children(f"{self.objects.prefix}/claims"))


async def created():
    site = Site()
    await site.claims.create_archive()
    await site.allow_deletion()
    await site.collector.keep_later_uploads(site.web)
    return site


# --- Known garbage ---


@in_virtual_time
async def test_garbage_is_deleted_after_its_own_delay():
    site = await created()
    first, second = site.chunk(), site.chunk()
    site.collector.discard(site.web, [first], [])
    await site.collect(DELAY_MS - 1)
    site.collector.discard(site.web, [second], [])
    assert site.has(first, second) == [True, True]

    await site.collect(1)

    assert site.has(first, second) == [False, True]


@in_virtual_time
async def test_dropped_page_takes_everything_below_it_and_a_replaced_page_only_itself():
    site = await created()
    chunks = [site.chunk(offset) for offset in range(4)]
    inner, replaced = site.page(chunks[1]), site.page(chunks[3])
    dropped = site.page(inner, chunks[2])

    site.collector.discard(site.web, [chunks[0], dropped], [replaced])
    await site.collect()

    assert site.stored((".log", ".page")) == [site.name_of(chunks[3])]


@pytest.mark.parametrize("content", [None, b"damaged"])
@in_virtual_time
async def test_chunks_below_an_unreadable_page_are_left_to_a_sweep(content):
    site = await created()
    page = site.page(site.chunk())
    site.bucket.put(site.name_of(page), content) if content else site.bucket.delete(
        [site.name_of(page)]
    )

    site.collector.discard(site.web, [page], [])
    for _ in range(3):
        await site.collect()

    assert (site.stored((".log", ".page")), site.collector.problem) == ([], "")


@in_virtual_time
async def test_failed_deletion_is_reported_once_and_retried(events):
    site = await created()
    site.collector.discard(site.web, [chunk := site.chunk()], [])
    site.fail_calls("delete")
    await site.collect()
    await site.collect()
    assert "unavailable" in site.collector.problem

    site.mend_store()
    await site.collect()

    assert (site.has(chunk), site.collector.problem) == ([False], "")
    assert len(events("archive.deletion_failed")) == 1


@in_virtual_time
async def test_missing_controller_is_no_problem_of_the_store():
    site = await created()
    site.has_controller = False

    await site.collect()

    assert site.collector.problem == ""


@in_virtual_time
async def test_request_deletes_no_more_objects_than_s3_accepts():
    site, sizes = await created(), []
    site.bucket.delete = lambda names: sizes.append(len(names))
    site.collector.discard(site.web, [site.chunk()] * (DELETED_AT_ONCE + 1), [])

    await site.collect()

    assert sizes == [DELETED_AT_ONCE, 1]


# --- Sweeps ---


@in_virtual_time
async def test_sweep_keeps_what_is_named_what_may_still_be_committed_and_what_is_not_ours():
    site = await created()
    named = [chunk := site.chunk(1), page := site.page(chunk), root := site.page(page)]
    await site.commit(root)
    pending = [site.chunk(version=6, epoch=3), site.chunk(version=6, epoch=4)]
    lost = [site.chunk(), site.chunk(1), site.chunk(2, 5, 3), site.chunk(version=6, epoch=2)]
    site.bucket.put(foreign := f"{site.objects.directory(site.web)}/000000/0-notes", b"")

    await site.sweep()

    assert site.has(*named, *pending, *lost) == [True] * 5 + [False] * 4
    assert foreign in site.bucket.objects


@pytest.mark.parametrize("change", ["no archive", "another topic"])
@in_virtual_time
async def test_sweep_of_a_partition_that_the_metadata_does_not_know_deletes_nothing(change):
    site = await created()
    await site.publish(controller_id=OTHER)
    chunk = site.chunk()
    await (site.set_archive(None) if change == "no archive" else site.publish(topic_names={}))

    await site.sweep()

    assert site.has(chunk) == [True]


@in_virtual_time
async def test_leader_sweeps_after_each_election_and_then_rarely():
    site = await created()
    site.web.is_leader = True

    async def sweeps_within(duration_ms):
        before = site.bucket.calls["list"]
        await site.collect(duration_ms)
        return site.bucket.calls["list"] - before

    await site.commit(site.page(site.chunk()))
    rare_ms = DELAYS_PER_SWEEP * DELAY_MS
    assert [await sweeps_within(ms) for ms in (0, DELAY_MS - 1, 1, rare_ms - 1, 1)] == [
        0,
        0,
        1,
        0,
        1,
    ]
    site.web.leader.leader_epoch += 1
    assert [await sweeps_within(ms) for ms in (0, DELAY_MS)] == [0, 1]
    site.web.is_leader = False
    assert [await sweeps_within(rare_ms) for _ in range(2)] == [1, 0]


@pytest.mark.parametrize("fault", ["store", "manifest"])
@in_virtual_time
async def test_failed_sweep_is_reported_and_repeated(fault):
    site = await created()
    await site.commit(root := site.page(site.chunk()))
    lost, content = site.chunk(), site.bucket.objects[site.name_of(root)]
    site.fail_calls("list") if fault == "store" else site.bucket.put(site.name_of(root), b"")
    await site.sweep()
    assert site.collector.problem

    site.mend_store()
    site.bucket.put(site.name_of(root), content)
    await site.collect()
    await site.collect()

    assert site.has(lost, root) == [False, True]


# --- Deleted topics ---


def objects_of_another_topic(site):
    names = [f"{directory_of(site.objects.prefix, GONE_ID, n)}/000000/{n}.gone" for n in (0, 1)]
    for name in names:
        site.bucket.put(name, b"")
    return names


@in_virtual_time
async def test_controller_deletes_the_objects_of_a_deleted_topic_after_the_delay(events):
    site = await created()
    kept, names = site.chunk(), objects_of_another_topic(site)
    await site.collect(0)
    await site.collect(DELAY_MS - 1)
    assert site.stored(".gone") == names

    await site.collect(1)

    assert (site.stored(".gone"), site.has(kept), len(site.claim_names())) == ([], [True], 1)
    assert events("archive.topic_deleted") == [{"topic_id": names[0].split("/")[1], "objects": 2}]


@pytest.mark.parametrize("reason", ["not the controller", "topic is new"])
@in_virtual_time
async def test_objects_of_an_unknown_topic_stay_unless_the_controller_confirms_its_deletion(reason):
    site = await created()
    names = objects_of_another_topic(site)
    if reason == "topic is new":
        site.unseen = {"topic_names": {WEB_ID: "web", GONE_ID: "new"}}
    else:
        await site.publish(controller_id=OTHER)

    await site.collect()
    await site.collect()

    assert site.stored(".gone") == names


# --- Claims ---


@in_virtual_time
async def test_nothing_is_deleted_before_the_cluster_has_renewed_its_claim():
    site = Site()
    await site.collect()
    await site.claims.create_archive()
    await site.claims.renew()
    site.collector.discard(site.web, [chunk := site.chunk()], [])
    await site.collect()
    assert site.has(chunk) == [True]

    await site.claims.renew()
    await site.collect()

    assert (site.has(chunk), site.claim_names()) == ([False], [site.image.archive.claims[-1]])


@in_virtual_time
async def test_claim_that_this_broker_has_not_seen_yet_is_neither_new_nor_foreign():
    site = Site()
    await site.claims.create_archive()
    for claim, is_new in (("earlier", False), ("later", True)):
        claims = (*site.image.archive.claims, claim)
        site.unseen = {"archive": replace(site.image.archive, claims=claims)}
        site.bucket.put(f"{site.objects.prefix}/claims/{claim}", b"")

        assert await site.claims.may_delete() is is_new


@in_virtual_time
async def test_foreign_claim_stops_all_deletion_and_is_named_but_an_interrupted_write_is_not():
    site = await created()
    site.collector.discard(site.web, [chunk := site.chunk()], [])
    for name in ("a.tmp", "copy"):
        site.bucket.put(f"{site.objects.prefix}/claims/{name}", b"")

    await site.claims.renew()
    await site.collect()

    assert (
        f"another cluster uses this archive: {site.objects.prefix}/claims/copy"
        in site.collector.problem
    )
    assert site.has(chunk) == [True]


@in_virtual_time
async def test_claim_is_not_replaced_while_the_store_cannot_delete_its_predecessor():
    site = await created()
    site.fail_calls("delete")

    for _ in range(3):
        with pytest.raises(StoreError):
            await site.claims.renew()

    assert len(site.image.archive.claims) == 3


@in_virtual_time
async def test_store_of_another_cluster_gets_no_claim_and_loses_nothing():
    site = await created()
    site.bucket.delete(site.stored(""))

    for call in (site.claims.renew, site.claims.may_delete, site.objects.check):
        with pytest.raises(StoreRejectedError, match="is not this cluster's archive"):
            await call()


@pytest.mark.parametrize(
    "change",
    [
        {"controller_id": OTHER},
        {"archive": None},
        {"brokers": {}},
        {"brokers": {ME: broker(ME, fenced=True)}},
        {"brokers": {ME: replace(broker(ME), incarnation_id=b"earlier")}},
    ],
)
@in_virtual_time
async def test_only_a_serving_controller_renews_claims(change):
    site = await created()
    assert site.claims.is_renewed_here

    await site.publish(**change)

    assert not site.claims.is_renewed_here


@in_virtual_time
async def test_controller_on_a_new_directory_waits_two_sessions_after_each_election():
    site = await created()
    for epoch in (1, 2):
        await site.publish(
            controller_epoch=epoch, brokers={ME: replace(broker(ME), directory_id=b"new")}
        )
        found = []
        for passed_ms in (0, 2 * SESSION_MS, 1):
            site.clock.passed_ms += passed_ms
            found.append(site.claims.is_renewed_here)

        assert found == [False, False, True]


@in_virtual_time
async def test_creation_is_retried_under_one_prefix_and_reported_once(events):
    site = Site()
    site.has_controller = False
    with pytest.raises(Exception, match="no controller"):
        await site.claims.create_archive()
    site.has_controller = True

    await site.claims.create_archive()
    await site.collect()
    await site.collect()

    assert site.stored("identity") == ["c-u0/identity"]
    assert [each["prefix"] for each in events("archive.created")] == ["c-u0"]


@in_virtual_time
async def test_broker_that_loses_the_race_to_create_the_archive_removes_its_directory():
    site = Site()
    site.unseen = {"archive": ClusterArchive(prefix="first")}
    with pytest.raises(Exception, match="already at first"):
        await site.claims.create_archive()

    await site.claims.settle_creation()

    assert site.bucket.objects == {}


@pytest.mark.parametrize(("controller", "claims"), [(ME, 5), (OTHER, 0)])
@in_virtual_time
async def test_running_collector_renews_five_times_per_delay_and_deletes(controller, claims):
    site = await created()
    await site.publish(controller_id=controller)
    site.collector.discard(site.web, [chunk := site.chunk()], [])
    site.requests.clear()
    running = asyncio.create_task(site.collector.run())

    await let_pass(DELAY_MS - 1)
    site.clock.passed_ms += DELAY_MS
    await let_pass(2)

    assert (len(site.requests), site.has(chunk), running.done()) == (claims, [False], False)


# --- Reading objects ---


@in_virtual_time
async def test_readers_of_a_page_share_one_download_that_outlives_the_first_of_them():
    site = await created()
    page, load = site.page(chunk := site.chunk()), site.objects.loader(site.web)
    site.bucket.faults, site.bucket.calls["get"] = StoreFaults(delay_ms=(5, 5)), 0
    first, second = asyncio.create_task(load(page)), asyncio.create_task(load(page))
    await let_pass(1)

    first.cancel()

    assert (await second, await load(page), site.bucket.calls["get"]) == ((chunk,), (chunk,), 1)


@in_virtual_time
async def test_least_recently_used_page_is_forgotten_beyond_the_limit():
    site = await created()
    chunk, load = site.chunk(), site.objects.loader(site.web)
    used, unused, last = (site.page(chunk) for _ in range(3))
    for page in (used, used, unused):
        site.objects.remember(site.web, page, [chunk] * (CACHED_ENTRIES_MAX // 2))
    await load(used)

    await load(last)

    assert [len(await load(each)) for each in (used, unused)] == [CACHED_ENTRIES_MAX // 2, 1]


@in_virtual_time
async def test_unreadable_object_is_told_from_a_wrong_store():
    site = await created()
    chunk = site.chunk(7)
    with pytest.raises(DamagedObjectError, match="offsets 7 to 7 of web-0"):
        await site.objects.get(site.web, replace(chunk, size_bytes=1))
    site.bucket.delete([site.name_of(chunk)])
    with pytest.raises(ObjectMissingError):
        await site.objects.get(site.web, chunk)
    site.bucket.objects.clear()
    with pytest.raises(StoreRejectedError):
        await site.objects.get(site.web, chunk)


@in_virtual_time
async def test_broker_without_a_store_is_idle_until_its_cluster_has_an_archive():
    site = Site()
    objects = ArchiveObjects(None, site.metadata, site.clock)
    waiting = asyncio.create_task(objects.wait_until_used())
    await objects.check()
    await let_pass(1)
    await site.publish()
    await let_pass(1)
    assert not waiting.done()

    await site.claims.create_archive()

    await waiting
    await objects.wait_until_used()
    with pytest.raises(StoreRejectedError, match=r"this broker has no archive\.location"):
        await objects.check()
    objects.close()


@in_virtual_time
async def test_store_is_checked_before_the_archive_exists():
    site = Site()
    site.bucket.is_down = True

    with pytest.raises(StoreError, match="unavailable"):
        await site.objects.check()
    with pytest.raises(StoreError, match="has not been created yet"):
        site.objects.directory(site.web)


@in_virtual_time
async def test_closing_gives_up_downloads():
    site = await created()
    page, site.bucket.faults = site.page(site.chunk()), StoreFaults(hangs=1)
    loading = asyncio.create_task(site.objects.loader(site.web)(page))
    await let_pass(1)

    site.objects.close()
    await let_pass(1)

    assert loading.cancelled()
