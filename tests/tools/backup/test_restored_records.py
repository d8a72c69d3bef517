"""A restore reads only the chunks that it needs, and gets their records, settings and replicas."""

from collections import Counter

import pytest

from ottla.cluster.replicas.archive.objects import IDENTITY
from ottla.common.record.batch import with_header
from ottla.common.record.rewriting import gap
from ottla.common.record.transaction_markers import MarkerRecord, read_marker
from ottla.model.archive import Archive
from ottla.model.limits import RESTORED_OFFSETS_PER_REQUEST_MAX
from ottla.model.metadata_levels import SCHEMAS
from ottla.model.registry import NUMBER_MAX
from ottla.model.replacing import replace
from ottla.storage.chunks.batches import contiguous
from ottla.tools.backup.batches import Cut, outcomes_of, runs, up_to
from ottla.tools.backup.calls import Calls
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.metadata import SCHEMA_IDS_SKIPPED, restored_metadata
from ottla.tools.backup.restore_archive import ArchiveWriter, archived_topics, local_part
from simulation.machines.store import SimulatedStore
from tests.cluster.world import ME, OTHER
from tests.support.virtual_time import Threads, in_virtual_time
from tests.tools.backup.scripted import WEB, Scripted
from tests.tools.backup.test_batches import data, marker, placed, shown
from tests.tools.backup.test_capture import with_records
from tests.tools.backup.test_restored_directories import WatchedCalls
from tests.tools.backup.test_restoring import (
    ARCHIVED,
    BOTH,
    backups_at,
    layout,
    metadata_of,
    restore_copy,
    warnings,
)


def cut_at(first_late_offset, end_offset, **fields):
    offsets = {"first_late_offset": first_late_offset, "end_offset": end_offset}
    return Cut(time_ms=9, commits_until_ms=None, **offsets, **fields)


def reads_of_chunks(cluster):
    """Count the reads from now on, by the first offset of each chunk."""
    chunks = cluster.store.manifest(1).topic("web").chunks()
    offsets, reads = {cluster.path(each.file): each.start_offset for each in chunks}, Counter()
    cluster.bucket.before_call = lambda _, name: name in offsets and reads.update([offsets[name]])
    return reads


def records_of(selection):
    (partition,) = selection.manifest.topic("web").partitions
    cut = selection.cut(partition)
    batches = selection.batches(partition.chunks, cut, Threads())
    return shown(contiguous(batches, range(cut.end_offset)))


def change_first_partition(cluster, **fields):
    first, *others = (topic := cluster.image.topics["web"]).partitions
    topic = replace(topic, partitions=(replace(first, **fields), *others))
    cluster.image = replace(cluster.image, topics={"web": topic})


# --- Batches ---


@pytest.mark.parametrize(
    ("batches", "expected"),
    [
        ((data(50), data(40), data(51)), [50, 40]),
        (
            (data(10, producer=1), data(90), marker(50, 1), data(20, producer=1), marker(51, 1)),
            [10, "gap", "commit"],
        ),
    ],
)
@in_virtual_time
async def test_point_in_time_is_found_within_a_chunk(batches, expected):
    cluster = await backups_at(with_records(*batches, chunk_bytes=2**20), 100)

    assert records_of(cluster.select(until_ms=50)) == expected


def test_batches_that_the_cut_does_not_divide_are_not_decoded():
    kept, late = (with_header(each.header, b"\xff" * 9) for each in placed([data(1), data(2)]))

    assert [bytes(each.view) for each in up_to([kept, late], cut_at(1, 2))] == [bytes(kept.view)]


def test_abort_at_skipped_offsets_takes_the_first_one_and_fences_no_coordinator():
    first, _, _, last = placed([data(1, producer=1), data(2), data(3), data(4)])

    batches = list(up_to([first, last], cut_at(4, 4, unknown_outcomes=(range(1, 3),))))

    assert shown(contiguous(batches, range(4))) == [1, "abort", "gap", 4]
    assert read_marker(batches[1]) == MarkerRecord(aborted=True, coordinator_epoch=0)


def test_each_transaction_has_one_outcome_and_an_open_one_does_not_commit():
    log = data(1, producer=1), data(2, producer=1), data(3, producer=2), marker(4, 1)

    assert list(outcomes_of(log)) == [1, 0]


@pytest.mark.parametrize(("more_offsets", "lengths"), [(0, [2]), (1, [1, 1])])
def test_run_spans_at_most_the_offsets_of_one_request(more_offsets, lengths):
    end_offset = 7 + RESTORED_OFFSETS_PER_REQUEST_MAX + more_offsets
    gaps = gap(7, 9, leader_epoch=0), gap(9, end_offset, leader_epoch=0)

    assert list(map(len, runs(gaps))) == lengths


# --- Reads ---


@in_virtual_time
async def test_restore_up_to_a_point_in_time_reads_each_chunk_once_and_none_after_the_first_late():
    cluster = await backups_at(with_records(data(10, producer=1), marker(20, 1), 90, 95), 100)
    reads = reads_of_chunks(cluster)

    assert records_of(cluster.select(until_ms=50)) == [10, "commit"]
    assert reads == {0: 1, 1: 1, 2: 1}


@in_virtual_time
async def test_skipped_chunk_is_not_read_to_find_a_point_in_time():
    cluster = await backups_at(with_records(10, 60, 70), 100)
    _, damaged, _ = cluster.store.manifest(1).topic("web").chunks()
    cluster.bucket.delete([cluster.path(damaged.file)])
    selection = cluster.select(until_ms=50)

    selection.skip_damaged(cluster.advance)

    assert records_of(selection) == [10, "gap"]


@pytest.mark.parametrize("target", ["topic", "archive"])
@in_virtual_time
async def test_only_chunks_with_transactions_are_read_twice(target):
    cluster = await backups_at(with_records(1, data(2, producer=1), marker(3, 1), 4), 100)
    reads = reads_of_chunks(cluster)

    if target == "topic":
        await restore_copy(cluster)
    else:
        write_archive(cluster, SimulatedStore())

    assert [reads[offset] for offset in range(3)] == [1, 2, 2]


# --- The archive ---


def write_archive(cluster, store, calls=None, **options):
    writer = ArchiveWriter(cluster.select(configs=ARCHIVED, **options), store, calls or Calls())
    return writer.write(cluster.image, cluster.advance).partition(WEB).archive


@in_virtual_time
async def test_topic_is_archived_if_one_of_its_partitions_was():
    (cluster := Scripted()).create("web", 2)
    change_first_partition(cluster, archive=Archive(start_offset=0, end_offset=1))
    await cluster.back_up()

    assert [each.name for each in archived_topics(cluster.select())] == ["web"]


@in_virtual_time
async def test_disks_get_every_chunk_from_the_end_of_the_archive():
    (whole,) = (await with_records(1, 2, 3).back_up()).topic("web").partitions

    local = local_part(whole, Archive(start_offset=0, end_offset=1))

    assert local == replace(whole, start_offset=1, chunks=whole.chunks[1:])


@in_virtual_time
async def test_archive_ends_before_the_last_record_in_time_although_a_commit_follows():
    cluster = await backups_at(with_records(1, 2, data(3, producer=1), 9, marker(4, 1)), 100)

    assert write_archive(cluster, SimulatedStore(), until_ms=5).end_offset == 2


@in_virtual_time
async def test_archive_gets_its_identity_and_is_rejected_once_a_cluster_has_claimed_it():
    cluster, store = await backups_at(with_records(1), 100), SimulatedStore()
    write_archive(cluster, store)
    assert store.objects["shop-restored/identity"] == IDENTITY

    store.put("shop-restored/claims/0123", b"")

    writer = ArchiveWriter(cluster.select(configs=ARCHIVED), store, Calls())
    with pytest.raises(BackupError, match="has used shop-restored in s3://simulated"):
        writer.mark(cluster.image, [0])


@in_virtual_time
async def test_failed_read_interrupts_the_uploads_to_the_archive():
    cluster, calls = await backups_at(with_records(1, 2), 100), WatchedCalls()
    first, _ = cluster.store.manifest(1).topic("web").chunks()
    cluster.bucket.delete([cluster.path(first.file)])

    with pytest.raises(BackupError, match="is missing"):
        write_archive(cluster, SimulatedStore(), calls)

    assert calls.is_interrupted


# --- Warnings ---


@pytest.mark.parametrize(("start", "warns"), [(0, False), (1, True)])
@in_virtual_time
async def test_topic_with_added_partitions_is_warned_of_only_if_one_was_emptied(start, warns):
    (cluster := Scripted()).create("web", 2)
    cluster.write(1)
    await backups_at(cluster, 100)
    topic = cluster.image.topics["web"]
    grown = replace(topic, partitions=topic.partitions[:1] * 3)
    cluster.image = replace(cluster.image, topics={"web": grown})
    cluster.logs_by_partition["web", 2] = []
    cluster.starts |= {WEB: start, ("web", 2): 0}
    await backups_at(cluster, 200)

    assert ("records of web were deleted" in warnings(cluster, until_ms=150)) is warns


@in_virtual_time
async def test_chunk_without_records_is_not_warned_of_as_out_of_order():
    cluster = await backups_at(with_records(90, gap(0, 1, leader_epoch=0)), 100)

    assert warnings(cluster, until_ms=50) == ""


# --- Metadata ---


@pytest.mark.parametrize(
    ("configs", "policy"),
    [({}, "compact"), ({"cleanup.policy": "compact,delete"}, "compact,delete")],
)
@in_virtual_time
async def test_compacted_topic_gets_a_cleanup_policy_only_if_its_settings_lack_compaction(
    configs, policy
):
    (cluster := Scripted()).create("web", configs=configs)
    cluster.compacted = {"web"}
    (topic,) = (await cluster.back_up()).topics

    assert cluster.select().configs_of(topic) == {"cleanup.policy": policy}


@pytest.mark.parametrize(
    ("next_id", "expected"), [(1, 1 + SCHEMA_IDS_SKIPPED), (NUMBER_MAX, NUMBER_MAX + 1)]
)
@in_virtual_time
async def test_schema_ids_are_skipped_from_their_first_level_on_until_none_is_left(
    next_id, expected
):
    selection = (await backups_at(Scripted(level=SCHEMAS), 100)).select()
    image = selection.metadata.image
    image = replace(image, registry=replace(image.registry, next_id=next_id))
    options = {"until_ms": None, "skipped": (), "configs": {"web": {}}}

    state = restored_metadata(
        replace(selection.metadata, image=image), selection.manifest, layout(ME), **options
    )

    assert state.image.registry.next_id == expected


@in_virtual_time
async def test_same_brokers_keep_their_replicas_and_others_get_the_highest_replication_factor():
    (cluster := Scripted()).create("web", 3, **BOTH)
    change_first_partition(cluster, replicas=(ME,))
    await cluster.back_up()

    same, others = (
        [each.replicas for each in metadata_of(cluster, brokers).image.topics["web"].partitions]
        for brokers in (layout(ME, OTHER), layout(5, 6, 7))
    )

    assert (same, list(map(len, others))) == ([(ME,), (OTHER, ME), (OTHER, ME)], [2, 2, 2])
