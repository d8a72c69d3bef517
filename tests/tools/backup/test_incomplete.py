"""A backup saves what the cluster can serve, names the rest, and is never taken for complete."""

from itertools import pairwise
from random import Random

import pytest

from ottla.common.record.reader import iterate_records
from ottla.model.errors import OttlaError, RequestTimedOutError
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.replacing import replace
from ottla.model.topic_names import TRANSACTION_STATE
from ottla.tools.backup.capture import create_backup
from ottla.tools.backup.errors import DamagedBackupError
from ottla.tools.backup.maintenance import Pruner, verify
from ottla.tools.backup.manifest import PartitionBackup, encode_manifest
from ottla.tools.backup.restore_topic import restore_topic
from ottla.tools.backup.store import manifest_name
from simulation.loop import now_ms
from tests.cluster.world import ME, OTHER, partition
from tests.support.seeds import seeds
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.scripted import TIMEOUT_MS, WEB, Scripted
from tests.tools.backup.test_batches import data, marker
from tests.tools.backup.test_capture import archive, compact, with_records

PAY = TopicPartition("pay", 0)


def gaps_of(manifest):
    return [(str(where), gap.start_offset, gap.end_offset) for where, gap in manifest.gaps()]


async def restored(cluster, topic="web", *, skips=True, **options):
    """Return the time of each batch that a restore brings back."""
    selection = cluster.select(topic=topic, **options)
    if skips:
        selection.skip_damaged(cluster.advance)
    await restore_topic(cluster, selection, "copy", advance=cluster.advance)
    cluster.delete("copy")
    log = cluster.logs_by_partition["copy", 0]
    return [each.header.max_timestamp for each in log if each.header.record_count]


def with_payments(cluster):
    cluster.create("pay")
    cluster.write(7, where=PAY)
    return cluster


@pytest.mark.parametrize("chunk_bytes", [1, 10_000])
@pytest.mark.parametrize("is_compacted", [False, True])
@pytest.mark.parametrize("lost", [[(0, 1)], [(0, 19)], [(19, 20)], [(0, 20)], [(2, 7), (12, 17)]])
@in_virtual_time
async def test_only_unreadable_offsets_are_missing_until_they_are_readable_again(
    lost, is_compacted, chunk_bytes
):
    cluster = with_records(*range(20), chunk_bytes=chunk_bytes)
    cluster.compacted = {"web"} if is_compacted else set()
    cluster.unreadable[WEB] = bad = {offset for each in lost for offset in range(*each)}

    assert gaps_of(await cluster.back_up()) == [("web-0", *each) for each in lost]
    assert await restored(cluster) == sorted(set(range(20)) - bad)

    cluster.unreadable.clear()
    assert gaps_of(await cluster.back_up()) == []
    assert await restored(cluster, skips=False) == list(range(20))


async def restored_offsets(cluster):
    """Return the offset of each record that a restore brings back, in order."""
    await restored(cluster)
    batches = cluster.logs_by_partition["copy", 0]
    assert all(a.header.next_offset == b.header.base_offset for a, b in pairwise(batches))
    return [record.offset for batch in batches for record in iterate_records(batch)]


@pytest.mark.parametrize("chunk_bytes", [1, 10_000])
@in_virtual_time
async def test_gap_that_ends_inside_a_batch_is_filled_without_duplicates(chunk_bytes):
    cluster = with_records(data(0, 1, 2), data(3, 4, 5), data(6, 7, 8), chunk_bytes=chunk_bytes)
    cluster.unreadable[WEB] = range(4)
    assert gaps_of(await cluster.back_up()) == [("web-0", 0, 4)]

    cluster.unreadable.clear()
    await cluster.back_up()

    assert await restored_offsets(cluster) == list(range(9))


@in_virtual_time
async def test_deleted_part_of_a_batch_that_reappears_is_copied_without_duplicates():
    cluster = with_records(data(0, 1, 2), data(3, 4, 5))
    cluster.starts[WEB] = 1
    await cluster.back_up()

    cluster.starts[WEB] = 0
    await cluster.back_up()

    assert await restored_offsets(cluster) == list(range(6))


@in_virtual_time
async def test_backup_of_an_earlier_release_that_repeats_part_of_a_batch_is_restored():
    cluster = with_records(data(0, 1, 2), data(3, 4, 5), chunk_bytes=1)
    cluster.starts[WEB] = 1
    later_chunks = (await cluster.back_up()).topic("web").chunks()
    cluster.starts[WEB] = 0
    manifest = await cluster.back_up()
    topic = manifest.topic("web")
    (whole,) = topic.partitions
    repeating = replace(whole, chunks=(replace(whole.chunks[0], end_offset=1), *later_chunks))
    earlier = replace(manifest, topics=(replace(topic, partitions=(repeating,)),))
    cluster.store.objects.put(manifest_name(manifest.number), [encode_manifest(earlier)])

    assert await restored_offsets(cluster) == list(range(6))


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(40, quick=16))
@in_virtual_time
async def test_every_backup_restores_all_but_its_gaps_whatever_was_unreadable_before(seed):
    random = Random(seed)
    cluster = Scripted(chunk_bytes=random.choice((1, 500, 10_000)))
    for _ in range(5):
        cluster.write(*(data(*range(random.randint(1, 4))) for _ in range(3)))
        offsets = range(random.choice((0, random.randrange(3))), cluster.end(WEB))
        share = random.choice((0, 0.2, 0.6))
        cluster.starts[WEB] = offsets.start
        cluster.unreadable[WEB] = {each for each in offsets if random.random() < share}

        gaps = [range(start, end) for _, start, end in gaps_of(await cluster.back_up())]

        assert await restored_offsets(cluster) == [
            each for each in offsets if not any(each in gap for gap in gaps)
        ]


@pytest.mark.parametrize("hangs", [False, True])
@pytest.mark.parametrize("chunk_bytes", [1, 10_000])
@pytest.mark.parametrize("start", [0, 1])
@in_virtual_time
async def test_previous_backup_stands_in_for_the_archive_without_deleted_records(
    start, chunk_bytes, hangs
):
    cluster = with_records(0, 1, 2, chunk_bytes=chunk_bytes)
    await cluster.back_up()
    cluster.write(3)
    archive(cluster, start, 3)
    cluster.unreadable[WEB], cluster.starts[WEB], cluster.hangs = range(3), start, hangs

    created = await create_backup(cluster, cluster.store, advance=cluster.advance)

    assert (gaps_of(created.manifest), await restored(cluster)) == ([], list(range(start, 4)))
    assert "web-0, so they were taken from the previous backup" in created.warnings[0]


@pytest.mark.parametrize(
    "change",
    [
        lambda cluster: cluster.change(leader_epoch=9, unclean_epoch=9),
        lambda cluster: (compact(cluster, 0), cluster.compacted.add("web")),
    ],
    ids=["unclean election", "compaction"],
)
@in_virtual_time
async def test_previous_backup_does_not_stand_in_for_a_log_that_may_have_changed(change):
    cluster = with_records(0, 1)
    await cluster.back_up()
    change(cluster)
    cluster.unreadable[WEB] = range(2)

    assert gaps_of(await cluster.back_up()) == [("web-0", 0, 2)]


@pytest.mark.parametrize("hangs", [False, True])
@in_virtual_time
async def test_backup_waits_once_however_many_partitions_have_lost_their_archive(hangs):
    cluster = Scripted()
    cluster.create("web", 20)
    archive(cluster, 0, 2)
    cluster.hangs = hangs
    for number in range(20):
        cluster.write(0, 1, 2, where=("web", number))
        cluster.unreadable["web", number] = range(2)

    assert gaps_of(await cluster.back_up()) == [(f"web-{n}", 0, 2) for n in range(20)]
    assert now_ms() == TIMEOUT_MS


@in_virtual_time
async def test_short_failure_of_a_read_leaves_no_gap():
    cluster = with_records(0)
    cluster.unreadable[WEB] = {0}
    cluster.once("renew", cluster.unreadable.clear, skipped=2)

    assert gaps_of(await cluster.back_up()) == []


@pytest.mark.parametrize("leader", [NO_BROKER, OTHER])
@in_virtual_time
async def test_offline_partition_keeps_its_earlier_records_and_the_others_are_backed_up(leader):
    cluster = with_records(0, 1, 2)
    await cluster.back_up()
    both = {"replicas": (ME, OTHER), "in_sync_replicas": (ME, OTHER)}
    with_payments(cluster).change(leader=leader, deleted_before=1, **both)
    cluster.starts[WEB] = 1
    del cluster.brokers[OTHER]

    for _ in range(2):
        assert gaps_of(await cluster.back_up()) == [("web-0", 3, None)]
    assert (await restored(cluster), await restored(cluster, "pay", skips=False)) == ([1, 2], [7])

    cluster.change(leader=ME)
    cluster.calls.clear()
    assert (gaps_of(await cluster.back_up()), cluster.fetched()) == ([], [])


@in_virtual_time
async def test_partition_that_goes_offline_during_its_copy_is_left_out():
    cluster = with_payments(with_records(0))
    cluster.unreadable[WEB] = {0}
    cluster.once("fetch", lambda: cluster.change(leader=NO_BROKER))

    assert gaps_of(await cluster.back_up()) == [("web-0", 0, None)]
    assert await restored(cluster, "pay") == [7]


@pytest.mark.parametrize("offline", ["web", TRANSACTION_STATE])
@in_virtual_time
async def test_backup_names_that_it_cannot_prove_transactions_whole(offline):
    def lack_markers(kind, request):
        if offline == "web" and kind == "settle" and request.HasField("hold_ms"):
            raise RequestTimedOutError("committed transactions lack their markers")

    cluster = with_payments(Scripted())
    cluster.write(data(8, producer=1), marker(9, 1), where=PAY)
    cluster.create(TRANSACTION_STATE, 2)
    cluster.change(offline, leader=NO_BROKER)
    cluster.before = lack_markers

    await cluster.back_up()

    with pytest.raises(DamagedBackupError, match="lacks the proof that its transactions are whole"):
        cluster.select(topic="pay").check_complete()
    assert await restored(cluster, "pay") == [7, 8]


@in_virtual_time
async def test_available_coordinator_is_listed_as_empty_beside_an_offline_one():
    cluster = with_records(0)
    cluster.create(TRANSACTION_STATE)
    topic = cluster.image.topics[TRANSACTION_STATE]
    topic = replace(topic, partitions=(partition(), replace(partition(), leader=NO_BROKER)))
    cluster.image = replace(cluster.image, topics={**cluster.image.topics, topic.name: topic})

    available, _ = (await cluster.back_up()).topic(TRANSACTION_STATE).partitions

    assert available == PartitionBackup(start_offset=0, end_offset=0)


@in_virtual_time
async def test_aborted_records_stay_hidden_if_only_their_marker_is_unreadable():
    aborted = (data(2, producer=2), marker(3, 2, aborted=True))
    cluster = with_records(data(1, producer=1), *aborted, data(4, producer=2), marker(5, 2), 6)
    cluster.unreadable[WEB] = {2}
    await cluster.back_up()

    assert await restored(cluster) == [6]


@in_virtual_time
async def test_verification_and_restore_name_the_gap():
    cluster = with_records(0)
    await cluster.back_up()
    cluster.write(1, 2)
    cluster.unreadable[WEB] = {1}
    await cluster.back_up()
    gap = "offsets 1 to 1 of web-0 (bad sector)"

    assert verify(cluster.store, [1, 2], cluster.advance) == {1: [], 2: [gap]}
    assert f"backup 2 is incomplete: it lacks {gap}" in cluster.select().warnings(now_ms=0)
    with pytest.raises(DamagedBackupError, match=r"is incomplete.* --skip-damaged.* --backup 1"):
        await restored(cluster, skips=False)


@in_virtual_time
async def test_pruning_keeps_the_last_complete_backup_and_the_last_with_each_whole_partition():
    cluster, kept = with_payments(with_records(0)), []
    for lacking in ([], [], [WEB], [WEB], [WEB, PAY], []):
        cluster.unreadable = {each: {0} for each in lacking}
        await cluster.back_up(full=True)
        Pruner(cluster.store, keep=1).prune(None)
        kept.append(cluster.store.numbers())

    assert kept == [[1], [2], [2, 3], [2, 4], [2, 4, 5], [6]]


@in_virtual_time
async def test_nothing_is_pruned_while_the_last_complete_backup_is_damaged():
    cluster = with_records(0)
    await cluster.back_up()
    *_, chunk = (await cluster.back_up(full=True)).files()
    cluster.bucket.lose(cluster.path(chunk))
    cluster.unreadable[WEB] = {0}
    await cluster.back_up()

    with pytest.raises(OttlaError, match="the last complete backup is damaged"):
        Pruner(cluster.store, keep=1).prune(None)
