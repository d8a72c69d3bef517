"""Which backup is restored, what it warns of, and what the new cluster or topic gets."""

import errno
from pathlib import Path

import pytest

from ottla.common.record.batch import RecordBatch, split_batches
from ottla.common.record.rewriting import gap
from ottla.model.archive import Archive
from ottla.model.errors import RequestTimedOutError
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.replacing import replace
from ottla.model.topic_names import CONSUMER_OFFSETS
from ottla.storage.chunks.batches import contiguous, only_offsets
from ottla.tools.backup.ages import DAY_MS, HOUR_MS, kept_backups
from ottla.tools.backup.batches import RUN_BATCHES_MAX, RUN_BYTES_MAX, Cut, runs, up_to
from ottla.tools.backup.calls import Calls
from ottla.tools.backup.errors import (
    BackupError,
    DamagedBackupError,
    MissingBackupError,
    using_files,
)
from ottla.tools.backup.maintenance import Pruner, prune, verify
from ottla.tools.backup.metadata import (
    PRODUCER_IDS_SKIPPED,
    SCHEMA_IDS_SKIPPED,
    Layout,
    lowered_settings,
    restored_metadata,
)
from ottla.tools.backup.restore_archive import ArchiveWriter, archived_topics
from ottla.tools.backup.restore_cluster import SYNC_INTERVAL_BYTES, restore_cluster
from ottla.tools.backup.restore_topic import restore_topic
from simulation.machines.disk import SimulatedDisk
from simulation.machines.store import SimulatedStore
from tests.cluster.world import ME, OTHER
from tests.support.batches import batch
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.scripted import WEB, Scripted
from tests.tools.backup.test_batches import data, marker, placed, restored, shown
from tests.tools.backup.test_capture import raising, with_records

BOTH = {"replicas": (OTHER, ME), "in_sync_replicas": (ME,)}
ARCHIVED = {"remote.storage.enable": "true"}
DATA = Path("/data")
WEEK_MS = 7 * DAY_MS


def layout(*brokers):
    return Layout(frozenset(brokers), frozenset(brokers))


async def backups_at(cluster, *times_ms):
    for cluster.time_ms in times_ms:
        await cluster.back_up()
    return cluster


def warnings(cluster, now_ms=0, **options):
    return "; ".join(cluster.select(**options).warnings(now_ms=now_ms))


# --- Batches ---


@pytest.mark.parametrize(
    ("batches", "until_ms", "expected"),
    [
        ((data(50), data(51)), 50, [50]),
        ((data(10, 60, producer=1), marker(70, 1)), 50, []),
        (
            (data(10, producer=1), data(90), marker(50, 1), data(20, producer=1), marker(51, 1)),
            50,
            [10, "gap", "commit"],
        ),
        ((data(10, producer=1), data(20, 90), marker(50, 1)), 50, [10, 20, "gap", "commit"]),
        ((data(10, producer=1), marker(20, 1), data(30), data(90)), 50, [10, "commit", 30]),
        ((data(10, producer=1), marker(2_000, 1)), 3_000, [10, "commit"]),
    ],
)
def test_point_in_time_includes_its_own_millisecond(batches, until_ms, expected):
    assert shown(restored(*batches, until_ms=until_ms)) == expected


@pytest.mark.parametrize(("until_ms", "time_ms"), [(500, 500), (3_000, 1_000)])
def test_added_abort_has_the_epoch_and_producer_of_its_transaction_and_no_later_time(
    until_ms, time_ms
):
    batches = data(10, producer=4), marker(2_000, 4), data(20, producer=5)

    abort = restored(*batches, until_ms=until_ms, has_whole_commits=False)[1]

    header = abort.header
    assert (shown([*placed(batches[:1]), abort])[1], header.max_timestamp) == ("abort", time_ms)
    assert (header.producer_id, header.producer_epoch, header.partition_leader_epoch) == (4, 0, 3)


def test_transactions_that_are_open_at_skipped_offsets_are_aborted_there():
    first, _, second, _, commit = placed(
        [data(1, producer=1), data(2), data(3, producer=2), data(4), marker(5, 2)]
    )
    cut = Cut(
        time_ms=9,
        commits_until_ms=None,
        first_late_offset=5,
        end_offset=5,
        unknown_outcomes=(range(1, 2),),
    )

    assert shown(contiguous(up_to([first, second, commit], cut), range(5))) == [
        1,
        "abort",
        3,
        "gap",
        "commit",
    ]


def test_gap_has_the_leader_epoch_of_its_neighbour_and_a_trimmed_batch_its_own_end():
    (first,), later = placed([data(1, 2, 3)], 1), gap(5, 6, leader_epoch=4)

    assert [
        each.header.partition_leader_epoch for each in contiguous([first, later], range(7))
    ] == [3, 3, 3, 4, 4]
    assert [each.header.partition_leader_epoch for each in contiguous([], range(1))] == [0]
    assert (only_offsets(first, range(3)).header.next_offset, only_offsets(first, range(1))) == (
        3,
        None,
    )


def test_runs_are_bounded_in_batches_and_in_bytes():
    small = RecordBatch.at(batch())
    quarter = RecordBatch.at(batch(bytes(RUN_BYTES_MAX // 4 - 72)))
    assert 4 * len(quarter.view) == RUN_BYTES_MAX

    assert list(map(len, runs([small] * (RUN_BATCHES_MAX + 1)))) == [RUN_BATCHES_MAX, 1]
    assert list(map(len, runs([quarter] * 8 + [small]))) == [4, 4, 1]


# --- Choosing a backup ---


@in_virtual_time
async def test_first_backup_that_reaches_a_time_is_chosen():
    cluster = await backups_at(Scripted(), 100, 200, 300)

    chosen = [cluster.select(until_ms=ms).manifest.number for ms in (99, 100, 101, 200, 301)]

    assert chosen == [1, 1, 2, 2, 3]


@in_virtual_time
async def test_choice_that_no_backup_meets_says_what_is_missing():
    cluster = await backups_at(Scripted(), 100, 200)

    with pytest.raises(BackupError, match=r"no backup in .* has a topic 'other'"):
        cluster.select(topic="other")
    with pytest.raises(BackupError, match="backup 1 has no topic 'other'"):
        cluster.select(topic="other", number=1)
    with pytest.raises(MissingBackupError, match=r"no backup 3; it has 2.* 1"):
        cluster.select(number=3)
    cluster.store.remove_backups([1, 2])
    with pytest.raises(BackupError, match="has no complete backup"):
        cluster.select()


@pytest.mark.parametrize("pruned", [2, 3])
@in_virtual_time
async def test_backup_that_is_pruned_meanwhile_is_skipped_unless_it_was_the_newest(pruned):
    cluster = await backups_at(Scripted(), 100, 200, 300)
    name = f"{pruned:06}.manifest"
    cluster.bucket.lose(f"{pruned:06}.spare")
    cluster.bucket.before_call = lambda _, called: (
        called == name and cluster.bucket.objects.pop(name, None)
    )

    if pruned == 3:
        with pytest.raises(MissingBackupError):
            cluster.select(until_ms=50)
    else:
        assert cluster.select(until_ms=50).manifest.number == 1


@in_virtual_time
async def test_warnings_of_a_point_in_time_begin_just_beyond_what_a_backup_has():
    cluster = await backups_at(with_records(10, 50, 40), 100)

    assert (
        warnings(cluster, until_ms=100)
        == warnings(cluster, until_ms=50)
        == warnings(cluster, until_ms=39)
        == ""
    )
    assert "was created 1 ms before" in warnings(cluster, until_ms=101)
    assert "in web, records from before" in warnings(cluster, until_ms=40)


@in_virtual_time
async def test_record_from_a_clock_that_is_ahead_warns_within_one_chunk():
    cluster = await backups_at(with_records(10, 900_000, 20, 900_001), 100)

    assert "in web, records from before" in warnings(cluster, until_ms=50)


@pytest.mark.parametrize(
    ("name", "warns"), [("table", True), (CONSUMER_OFFSETS, True), ("log", False)]
)
@in_virtual_time
async def test_point_in_time_warns_of_gaps_only_in_topics_that_hold_state(name, warns):
    cluster = Scripted()
    cluster.create(name)
    cluster.compacted = {"table", "web"}
    cluster.write(1)
    cluster.write(gap(0, 1, leader_epoch=0), 1, where=(name, 0))
    await cluster.back_up()

    assert warnings(cluster, until_ms=5).startswith(f"{name} may lack keys") is warns
    assert "may lack keys" not in warnings(cluster, until_ms=5_000) + warnings(cluster)


@pytest.mark.parametrize(
    ("start", "is_deleted", "warns"), [(1, False, False), (2, False, True), (0, True, True)]
)
@in_virtual_time
async def test_point_in_time_names_the_earlier_backup_of_records_that_are_all_gone(
    start, is_deleted, warns
):
    cluster = with_records(1, 2)
    for name in ("empty", CONSUMER_OFFSETS):
        cluster.create(name)
    await backups_at(cluster, 100)
    cluster.starts[WEB] = start
    cluster.delete(CONSUMER_OFFSETS)
    if is_deleted:
        cluster.delete("web")
    await backups_at(cluster, 200)

    assert (
        warnings(cluster, until_ms=150)
        == warns * "the records of web were deleted before backup 2; --backup 1 has them"
    )
    assert warnings(cluster, until_ms=150, topic="empty") == ""


@pytest.mark.parametrize(
    ("kept_ms", "now_ms", "warns"), [(10, 105, False), (10, 106, True), (-1, 999, False)]
)
@in_virtual_time
async def test_restore_warns_only_of_archived_records_that_a_given_retention_would_delete(
    kept_ms, now_ms, warns
):
    cluster = await backups_at(with_records(5), 100)
    selection = cluster.select(configs={"retention.ms": str(kept_ms)})

    assert selection.keep_archived(selection.topics, now_ms) == []
    assert ("older than retention.ms" in " ".join(selection.warnings(now_ms=now_ms))) is warns


@in_virtual_time
async def test_topic_whose_archived_records_would_expire_at_once_loses_its_retention():
    selection = (await backups_at(with_records(5), 100)).select()
    topic = selection.topics[-1]

    assert selection.keep_archived([topic], 100 + WEEK_MS) == [topic.name]
    assert selection.configs_of(topic)["retention.ms"] == "-1"


@pytest.mark.parametrize(("now_ms", "warns"), [(15, False), (16, True)])
@in_virtual_time
async def test_restore_warns_of_keys_that_have_outlived_their_ttl(now_ms, warns):
    cluster = await backups_at(with_records(5), 100)
    configs = {"key.index": "true", "key.ttl.ms": "10"}

    assert ("older than key.ttl.ms" in warnings(cluster, now_ms, configs=configs)) is warns


@in_virtual_time
async def test_settings_for_a_restore_do_not_apply_to_internal_topics():
    cluster = Scripted()
    cluster.create(CONSUMER_OFFSETS)
    await backups_at(cluster, 100)

    selection = cluster.select(configs={"retention.ms": "1"})
    assert [selection.configs_of(each) for each in selection.topics] == [{}, {"retention.ms": "1"}]


@in_virtual_time
async def test_predecessor_of_a_topic_is_named_only_if_the_user_chose_no_backup():
    cluster = await backups_at(Scripted(), 100)
    assert warnings(cluster, topic="web") == ""
    cluster.create("web")
    await backups_at(cluster, 200)

    assert "--backup 1 has its earlier records" in warnings(cluster, topic="web")
    assert warnings(cluster, topic="web", number=2) == warnings(cluster) == ""


# --- Damage and pruning ---


@in_virtual_time
async def test_each_file_is_verified_once_and_a_wrong_size_is_named():
    cluster = await backups_at(with_records(1), 100, 200)
    (chunk,) = cluster.store.manifest(2).topic("web").chunks()
    cluster.progress.clear()
    assert verify(cluster.store, [1, 2], cluster.advance) == {1: [], 2: []}
    assert sorted(cluster.progress) == sorted((0, size) for size in cluster.store.sizes().values())

    cluster.bucket.put(cluster.path(chunk.file), b"short")

    assert "it has 5 bytes, not" in verify(cluster.store, [2], cluster.advance)[2][0]
    cluster.progress.clear()
    cluster.select().skip_damaged(cluster.advance)
    assert cluster.progress == [(1, chunk.file.size_bytes)]


@in_virtual_time
async def test_pruning_needs_an_intact_newest_manifest_and_downloads_no_chunk():
    cluster = await backups_at(with_records(1), 100, 200, 300)
    cluster.bucket.put("000003.manifest", b"damaged")
    cluster.bucket.lose("000003.spare")
    with pytest.raises(BackupError, match=r"newest backup is damaged .* checksum"):
        Pruner(cluster.store, keep=1).prune(None)
    with pytest.raises(DamagedBackupError, match="choose another backup with --backup"):
        cluster.select()
    await cluster.back_up()
    cluster.progress.clear()

    assert (
        prune(cluster.store, keep=1, since_ms=None, advance=cluster.advance),
        cluster.progress,
    ) == ([1, 2, 3], [])
    await cluster.back_up()
    cluster.progress.clear()
    Pruner(cluster.store, keep=1).prune(None, cluster.advance)
    assert sorted(cluster.progress) == sorted((0, size) for size in cluster.store.sizes().values())


@pytest.mark.parametrize(
    ("newest_ms", "kept"),
    [(HOUR_MS, [1, 2, 3]), (HOUR_MS + 2, [1, 3]), (DAY_MS + 2, [1, 3]), (DAY_MS + 1, [1, 2, 3])],
)
def test_thinning_begins_after_an_hour_and_again_after_a_day(newest_ms, kept):
    times_ms = {0: -1, 1: 0, 2: 1, 3: newest_ms}

    assert sorted(kept_backups(times_ms, keep=1, since_ms=0, thins=True)) == kept
    assert sorted(kept_backups(times_ms, keep=1, since_ms=0)) == [1, 2, 3]


@pytest.mark.parametrize(
    ("error", "message"),
    [
        (OSError(errno.ENOSPC, "full"), "the disk that holds /data is full"),
        (OSError(errno.EACCES, "denied"), "cannot use /data: denied"),
        (OSError(errno.EACCES, "denied", "/data/a"), "cannot use /data/a: denied"),
    ],
)
def test_error_of_a_disk_names_its_path(error, message):
    with pytest.raises(BackupError, match=message), using_files(DATA):
        raise error


# --- A cluster ---


def metadata_of(cluster, new_layout, **options):
    selection = cluster.select()
    configs = {topic.name: {} for topic in selection.topics}
    options = {"until_ms": None, "skipped": (), "configs": configs, **options}
    return restored_metadata(selection.metadata, selection.manifest, new_layout, **options)


@in_virtual_time
async def test_restored_metadata_continues_every_epoch_and_keeps_settled_replicas():
    cluster = Scripted()
    cluster.change(leader_epoch=4, partition_epoch=6, **BOTH)
    cluster.create("moving", adding_replicas=(OTHER,), **BOTH)
    configs = {
        None: {"num.partitions": "3"},
        ME: {"num.partitions": "4"},
        7: {"num.partitions": "5"},
    }
    cluster.image = replace(cluster.image, broker_configs=configs)
    await cluster.back_up()

    state, source = metadata_of(cluster, layout(ME, OTHER)), cluster.select().metadata

    image, web = state.image, state.image.partition(WEB)
    assert (web.replicas, web.in_sync_replicas, web.leader) == ((OTHER, ME), (OTHER, ME), NO_BROKER)
    assert (web.leader_epoch, web.partition_epoch, state.version) == (5, 7, 8)
    assert image.topics["moving"].partitions[0].replicas == (ME,)
    assert (image.metadata_offset, set(image.broker_configs)) == (
        source.image.metadata_offset + 1,
        {None, ME},
    )
    assert state.next_producer_id == source.next_producer_id + PRODUCER_IDS_SKIPPED
    assert image.registry.next_id == source.image.registry.next_id + SCHEMA_IDS_SKIPPED
    me = image.brokers[ME]
    assert (me.fenced, me.reports_logs, me.broker_epoch, me.grpc_port, me.incarnation_id) == (
        True,
        True,
        8,
        0,
        bytes(16),
    )


@in_virtual_time
async def test_other_brokers_get_as_many_replicas_as_they_can_hold():
    cluster = Scripted(level=2)
    cluster.create("web", 3, **BOTH)
    await cluster.back_up()

    for brokers, factor in (((5,), 1), ((ME, OTHER, 5), 2)):
        image = metadata_of(cluster, layout(*brokers)).image
        replicas = [each.replicas for each in image.topics["web"].partitions]
        assert (set(map(len, replicas)), set().union(*replicas)) == ({factor}, set(brokers))
    assert image.registry == cluster.image.registry
    factors = {"a.replication.factor": "2", "b.replication.factor": "3", "num.partitions": "3"}
    assert lowered_settings(factors, layout(1, 2)) == {"b.replication.factor": "2"}


@in_virtual_time
async def test_restores_with_other_options_have_other_cluster_ids():
    cluster = await backups_at(Scripted(), 100)
    options = {}, {}, {"until_ms": 1}, {"archive_location": "a"}, {"archive_location": "b"}

    assert len({metadata_of(cluster, layout(ME), **each).image.cluster_id for each in options}) == 4


def restore_onto(cluster, disk, archive=None, **options):
    selection = cluster.select(**options)
    writer = archive and ArchiveWriter(selection, archive, Calls())
    cluster.progress.clear()
    restore_cluster(
        selection,
        layout(ME),
        {ME: DATA},
        file_system=disk,
        now_ms=0,
        advance=cluster.advance,
        archive=writer,
    )
    return disk


def segments_of(disk):
    names = [name for name in disk.list(DATA / "web-0") if name.endswith(".log")]
    return {int(name[:20]): split_batches(disk.read(DATA / "web-0" / name)) for name in names}


@in_virtual_time
async def test_restored_log_begins_at_its_start_and_progress_is_reported():
    cluster = with_records(1, data(2, 3), data(4, producer=1))
    cluster.starts[WEB] = 2
    await cluster.back_up()

    disk = restore_onto(cluster, SimulatedDisk(seed=0))

    ((base_offset, batches),) = segments_of(disk).items()
    assert (base_offset, [each.header.record_count for each in batches]) == (1, [1, 1, 1])
    assert cluster.progress == [(2, sum(len(each.view) for each in batches))]
    assert b"web 0 2" in disk.read(DATA / "log-start-offset-checkpoint")


@in_virtual_time
async def test_directory_that_another_restore_holds_or_that_cannot_take_a_log_fails_the_restore():
    cluster, disk = await backups_at(with_records(1), 100), SimulatedDisk(seed=0)
    disk.fail("make_directory", errno.ENOSPC, name_suffix="web-0")
    with pytest.raises(BackupError, match="the disk that holds /data is full"):
        restore_onto(cluster, disk)
    (mark,) = set(disk.list(DATA)) - {".lock"}

    disk.lock(DATA / mark)

    with pytest.raises(BackupError, match="which restores into it"):
        restore_onto(cluster, disk)


@in_virtual_time
async def test_topics_with_an_archive_or_its_setting_are_archived_unless_they_cannot_be():
    for level, names in ((4, ["enabled", "had"]), (3, [])):
        cluster = Scripted(level=level)
        cluster.create("enabled", 1, ARCHIVED)
        cluster.create("table", 1, ARCHIVED | {"cleanup.policy": "compact"})
        cluster.create(CONSUMER_OFFSETS, 1, ARCHIVED)
        if names:
            cluster.create("had", 2, archive=Archive(start_offset=0, end_offset=1))
            cluster.create("emptied", archive=Archive(start_offset=1, end_offset=1))
        await cluster.back_up()

        assert [each.name for each in archived_topics(cluster.select())] == names


@pytest.mark.parametrize(
    ("source_end", "until_ms", "end"),
    [(None, None, 4), (0, None, 4), (2, None, 2), (None, 3, 2), (None, 1, None)],
)
@in_virtual_time
async def test_restored_archive_ends_where_that_of_the_source_did_and_before_the_last_chunk(
    source_end, until_ms, end
):
    cluster, store = with_records(1, 2, 3, 4, 5), SimulatedStore()
    cluster.change(
        archive=None if source_end is None else Archive(start_offset=0, end_offset=source_end)
    )
    await cluster.back_up()
    selection = cluster.select(configs=ARCHIVED, until_ms=until_ms)
    cluster.progress.clear()

    image = ArchiveWriter(selection, store, Calls()).write(cluster.image, cluster.advance)

    archive = image.partition(WEB).archive
    assert (archive and archive.end_offset, image.archive.prefix) == (end, "shop-restored")
    if archive:
        assert (archive.version, archive.epochs, archive.manifest.records) == (1, ((3, 0),), end)
        assert archive.manifest.name.startswith(f"000000/{0:020}-1-0-restored")
        assert cluster.progress == [(end, archive.size_bytes)]
    assert list(
        segments_of(
            restore_onto(cluster, SimulatedDisk(seed=0), store, configs=ARCHIVED, until_ms=until_ms)
        )
    ) == [end or 0]


@in_virtual_time
async def test_restore_fails_if_an_object_of_its_archive_is_not_stored():
    cluster, store = await backups_at(with_records(1, 2), 100), SimulatedStore()
    store.before_call = lambda _, name: setattr(store, "is_down", name.endswith(".page"))

    with pytest.raises(Exception, match="unavailable"):
        restore_onto(cluster, SimulatedDisk(seed=0), store, configs=ARCHIVED)


# --- A topic ---


async def restore_copy(cluster, name="copy", topic="web"):
    cluster.progress.clear()
    return await restore_topic(cluster, cluster.select(topic=topic), name, advance=cluster.advance)


@pytest.mark.parametrize(
    ("key", "source", "target", "is_kept"),
    [
        ("retention.ms", 5, 0, True),
        ("retention.ms", 5, 5, False),
        ("retention.ms", 0, 0, False),
        ("retention.ms", 5, 6, False),
        ("retention.ms", -1, -1, False),
        ("retention.bytes", 5, 4, True),
    ],
)
@in_virtual_time
async def test_restored_topic_gets_a_setting_only_if_the_default_would_remove_more(
    key, source, target, is_kept
):
    cluster = Scripted()
    cluster.image = replace(cluster.image, broker_configs={None: {f"log.{key}": str(source)}})
    await cluster.back_up()
    cluster.defaults = {f"log.{key}": str(target)}

    assert await restore_copy(cluster) == ({key: str(source)} if is_kept else {})
    assert (cluster.count("alter"), cluster.count("delete records")) == (1 + is_kept, 0)


@pytest.mark.parametrize(
    ("adding", "brokers", "factor"), [((), 2, 2), ((OTHER,), 2, 1), ((), 1, 1)]
)
@in_virtual_time
async def test_restored_topic_has_its_settled_replicas_and_its_start(adding, brokers, factor):
    cluster = Scripted()
    cluster.create("web", 2, adding_replicas=adding, **BOTH)
    cluster.write(1, 2)
    cluster.starts[WEB] = 1
    await cluster.back_up()
    cluster.brokers = {each: each for each in (ME, OTHER)[:brokers]}

    await restore_copy(cluster)

    log = cluster.logs_by_partition["copy", 0]
    assert (cluster.requests("create")[0].replication_factor, shown(log)) == (factor, ["gap", 2])
    assert cluster.requests("delete records") == [{TopicPartition("copy", 0): 1}]
    assert cluster.progress == [(1, sum(len(each.view) for each in log))]


@pytest.mark.parametrize(("name", "topic"), [(CONSUMER_OFFSETS, "web"), ("copy", CONSUMER_OFFSETS)])
@in_virtual_time
async def test_internal_topic_is_neither_restored_alone_nor_overwritten(name, topic):
    cluster = Scripted()
    cluster.create(CONSUMER_OFFSETS)
    await cluster.back_up()

    with pytest.raises(BackupError, match="__consumer_offsets is an internal topic"):
        await restore_copy(cluster, name, topic)


@pytest.mark.parametrize("reason", ["it is another one", "it may be complete"])
@in_virtual_time
async def test_failed_restore_keeps_a_topic_that_clients_may_use(reason):
    cluster = await backups_at(with_records(1), 100)
    if reason == "it is another one":
        cluster.once("restore", lambda: cluster.create("copy"))
    else:
        cluster.once("alter", raising(RequestTimedOutError("lost")))

    with pytest.raises((BackupError, RequestTimedOutError), match=r"created again|lost"):
        await restore_copy(cluster)

    assert "copy" in cluster.image.topics


async def large_backup():
    """The restore syncs this log in the background."""
    cluster, value = Scripted(), bytes(SYNC_INTERVAL_BYTES // 8)
    cluster.write(*(split_batches(batch(value))[0] for _ in range(10)))
    await cluster.back_up()
    return cluster


@pytest.mark.slow
@in_virtual_time
async def test_log_that_is_synced_during_the_restore_is_whole_after_a_power_loss():
    disk = restore_onto(await large_backup(), SimulatedDisk(seed=0))

    disk.crash()

    (batches,) = segments_of(disk).values()
    assert [each.header.base_offset for each in batches] == list(range(10))


@pytest.mark.slow
@in_virtual_time
async def test_failure_of_a_background_sync_fails_the_restore():
    cluster, disk = await large_backup(), SimulatedDisk(seed=0)
    disk.fail("sync", errno.EIO, name_suffix=f"web-0/{0:020}.log")

    with pytest.raises(BackupError, match="Input/output"):
        restore_onto(cluster, disk)

    assert "web-0" not in disk.list(DATA)
