"""A backup is a consistent cut whatever changes between its requests, or it fails with a reason."""

import pytest

from ottla.common.record.batch import RecordBatch
from ottla.common.record.rewriting import gap
from ottla.model.archive import Archive
from ottla.model.errors import (
    LeaderNotAvailableError,
    NotLeaderOrFollowerError,
    PolicyViolationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS, SCHEDULED_RECORDS, TRANSACTION_STATE
from ottla.tools.backup.cut import HOLD_MS
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.leaders import Leaders
from ottla.v1.log_pb2 import ListOffsetsResponse
from simulation.loop import now_ms
from tests.cluster.world import ME, OTHER
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.scripted import BACKOFF_MS, TIMEOUT_MS, WEB, Scripted
from tests.tools.backup.test_batches import data, marker, placed

STATE = TopicPartition(TRANSACTION_STATE, 0)


def raising(error):
    def action():
        raise error

    return action


def with_records(*times_ms, **options):
    cluster = Scripted(**options)
    cluster.write(*times_ms)
    return cluster


def compact(cluster, offset):
    cluster.logs_by_partition[WEB][offset] = gap(offset, offset + 1, leader_epoch=3)


# --- The cut ---


@in_virtual_time
async def test_ends_are_read_in_order_while_transactions_are_held():
    cluster = Scripted()
    for name in (SCHEDULED_RECORDS, TRANSACTION_STATE, CONSUMER_OFFSETS):
        cluster.create(name, leader=OTHER, replicas=(OTHER,), in_sync_replicas=(OTHER,))

    manifest = await cluster.back_up()

    steps = [
        request.hold_ms if kind == "settle" else request.partitions[0].topic
        for kind, request in cluster.calls
        if kind in ("settle", "latest")
    ]
    held, ends = [HOLD_MS] * 2, [CONSUMER_OFFSETS, SCHEDULED_RECORDS, "web"]
    assert steps == [0, 0, *held, TRANSACTION_STATE, *held, *ends, TRANSACTION_STATE, 0, 0]
    assert ([each.name for each in manifest.topics], manifest.time_ms) == (ends, 1_001)
    assert manifest.has_whole_commits
    assert cluster.count("describe") == cluster.count("renew") == 0


@in_virtual_time
async def test_metadata_is_at_least_as_new_as_any_that_a_broker_has_reported():
    cluster = Scripted()
    cluster.settled = {"metadata_offset": 99}

    await cluster.back_up()

    offsets = [each.min_metadata_offset for each in cluster.requests("export")]
    assert offsets == [0, 99, cluster.image.metadata_offset]


@in_virtual_time
async def test_empty_cluster_is_backed_up_with_the_time_of_one_broker():
    cluster = Scripted()
    cluster.delete("web")

    assert ((await cluster.back_up()).time_ms, cluster.count("settle")) == (1_000, 4)


@pytest.mark.parametrize(
    "change",
    [
        lambda cluster: cluster.change(leader_epoch=1),
        lambda cluster: cluster.create("new"),
        lambda cluster: cluster.write(1, where=STATE),
    ],
    ids=["election", "new topic", "transaction"],
)
@in_virtual_time
async def test_cut_is_taken_again_after_a_change_while_the_ends_are_read(change):
    cluster = with_records(1)
    cluster.create(TRANSACTION_STATE)
    cluster.once("latest", lambda: (change(cluster), cluster.write(2)), skipped=2)

    assert cluster.backed_up(await cluster.back_up()) == [1, 2]
    assert (now_ms(), cluster.count("renew")) == (BACKOFF_MS, 1)


@pytest.mark.parametrize(
    ("settled", "is_busy", "reason"),
    [
        ({}, True, "transactions continued while .* run the command closer"),
        ({"partitions": [0]}, False, "__transaction_state-1 has no coordinator"),
        ({"metadata_offset": 10}, False, "a broker lags behind the controller"),
    ],
)
@in_virtual_time
async def test_backup_without_a_consistent_cut_fails_at_its_timeout(settled, is_busy, reason):
    cluster = Scripted()
    cluster.create(TRANSACTION_STATE, 3)
    cluster.settled = settled
    cluster.always("latest", lambda: is_busy and cluster.write(1, where=STATE))

    with pytest.raises(BackupError, match=f"no consistent state .* {TIMEOUT_MS} ms: .*{reason}"):
        await cluster.back_up()

    assert TIMEOUT_MS <= now_ms() < TIMEOUT_MS + 4 * HOLD_MS
    assert cluster.requests("settle")[-1].hold_ms == 0


@in_virtual_time
async def test_transactions_are_held_longer_after_a_hold_was_too_short():
    def continue_after_a_short_hold():
        if cluster.requests("settle")[-1].hold_ms < 4_000:
            cluster.write(1, where=STATE)

    cluster = Scripted()
    cluster.create(TRANSACTION_STATE)
    cluster.always("latest", continue_after_a_short_hold)

    assert (await cluster.back_up()).has_whole_commits


@in_virtual_time
async def test_leader_that_the_client_does_not_know_yet_is_looked_up():
    cluster = Scripted()
    del cluster.brokers[ME]
    cluster.once("renew", lambda: cluster.brokers.update({ME: ME}))

    await cluster.back_up()

    assert now_ms() == 0


# --- Copying ---


@in_virtual_time
async def test_chunks_describe_their_batches_and_progress_is_reported():
    batches = (
        data(5, 7),
        data(6, producer=1),
        marker(9, 1),
        marker(8, 2),
        marker(3, 3, aborted=True),
        data(4),
    )
    cluster = with_records(*batches, chunk_bytes=sum(len(each.view) for each in batches[:5]))

    manifest = await cluster.back_up()

    assert [
        (
            c.start_offset,
            c.end_offset,
            c.records,
            c.max_timestamp_ms,
            c.has_transactions,
            c.first_commit_ms,
        )
        for c in manifest.topic("web").chunks()
    ] == [(0, 6, 3, 9, True, 8), (6, 7, 1, 4, False, None)]
    assert cluster.progress == list(
        zip((2, 1, 0, 0, 0, 1), (len(b.view) for b in batches), strict=True)
    )
    assert (cluster.fetched(), cluster.count("export")) == ([0, 2, 3, 4, 5, 6], 3)
    assert list(manifest.contents().values())[1:] == [
        "offsets 0 to 5 of web-0",
        "offsets 6 to 6 of web-0",
    ]


@pytest.mark.parametrize(
    ("change", "fetched", "times_ms"),
    [
        (lambda cluster: None, [], [1, 2, 3, 4]),
        (lambda cluster: cluster.write(5), [4], [1, 2, 3, 4, 5]),
        (lambda cluster: cluster.starts.update({WEB: 3}), [], [4]),
        (lambda cluster: (cluster.write(5), cluster.starts.update({WEB: 4})), [4], [5]),
        (lambda cluster: cluster.logs_by_partition[WEB].pop(), [0, 1, 2], [1, 2, 3]),
        (
            lambda cluster: (cluster.logs_by_partition[WEB].pop(), cluster.write(9)),
            [0, 1, 2, 3],
            [1, 2, 3, 9],
        ),
        (lambda cluster: (compact(cluster, 1), cluster.compacted.add("web")), [1], [1, 3, 4]),
        (lambda cluster: compact(cluster, 1), [1], [1, 3, 4]),
    ],
    ids=["nothing", "new", "deleted", "all deleted", "truncated", "replaced", "compacted", "gap"],
)
@in_virtual_time
async def test_next_backup_fetches_only_what_has_changed(change, fetched, times_ms):
    cluster = with_records(1, 2, 3, 4)
    await cluster.back_up()
    change(cluster)
    cluster.calls.clear()

    assert cluster.backed_up(await cluster.back_up()) == times_ms
    assert cluster.fetched() == fetched


@in_virtual_time
async def test_unchanged_log_is_compared_with_one_request_and_stays_reusable():
    cluster = with_records(1, 2, 3, 4)
    first = await cluster.back_up()
    cluster.bucket.delete([cluster.path(next(first.topic("web").chunks()).file)])
    await cluster.back_up()
    cluster.calls.clear()

    await cluster.back_up()
    assert (cluster.count("from_offset"), cluster.fetched()) == (1, [])
    await cluster.back_up(full=True)
    assert cluster.fetched() == [0, 1, 2, 3]


@pytest.mark.parametrize(("more_bytes", "fetched"), [(0, [1]), (1, [0, 1])])
@in_virtual_time
async def test_last_chunk_below_an_eighth_is_copied_again_with_new_records(more_bytes, fetched):
    cluster = with_records(1, chunk_bytes=8 * len(data(1).view) + more_bytes)
    await cluster.back_up()
    cluster.write(2)
    cluster.calls.clear()

    await cluster.back_up()

    assert cluster.fetched() == fetched


@pytest.mark.parametrize(("start", "times_ms"), [(2, [3, 4]), (3, [4]), (4, [])])
@in_virtual_time
async def test_records_deleted_during_the_copy_cause_another_round_that_reuses_the_rest(
    start, times_ms
):
    cluster = with_records(1, 2, 3)
    cluster.once(
        "fetch", lambda: (cluster.write(4), cluster.starts.update({WEB: start})), skipped=1
    )

    manifest = await cluster.back_up()

    assert (cluster.backed_up(manifest), cluster.fetched()) == (times_ms, [0, 1, *range(start, 4)])
    assert set(cluster.store.sizes()) == {each.name for each in manifest.files()}


@pytest.mark.parametrize("is_compacted", [True, False])
@in_virtual_time
async def test_record_compacted_during_the_copy_is_replaced_by_its_successor(is_compacted):
    cluster = with_records(1, 2)
    cluster.create("a")
    cluster.write(1, where=("a", 0))
    cluster.compacted = {"web"} if is_compacted else set()
    cluster.once("fetch", lambda: (compact(cluster, 0), cluster.write(3)))

    assert cluster.backed_up(await cluster.back_up()) == [2, 3]
    assert cluster.requests("fetch")[0].partitions[0].topic == ("web" if is_compacted else "a")


def archive(cluster, start_offset, end_offset):
    cluster.change(archive=Archive(start_offset=start_offset, end_offset=end_offset))


@in_virtual_time
async def test_records_that_the_archive_leaves_out_need_no_second_round():
    cluster = with_records(1, data(2, producer=1), 3)
    archive(cluster, 0, 1)
    cluster.once("fetch", lambda: (compact(cluster, 1), archive(cluster, 0, 3)))

    assert (cluster.backed_up(await cluster.back_up()), cluster.count("export")) == ([1, 3], 3)


@pytest.mark.parametrize(
    ("before", "after", "compacted"),
    [((0, 0), (0, 1), ""), ((0, 1), (0, 0), ""), ((0, 1), (1, 2), ""), ((0, 1), (0, 1), "web")],
)
@in_virtual_time
async def test_gap_causes_another_round_unless_the_archive_rules_out_compaction(
    before, after, compacted
):
    cluster = with_records(1, 2)
    archive(cluster, *before)

    def change():
        compact(cluster, 1)
        cluster.write(3)
        archive(cluster, *after)
        cluster.compacted = {compacted}

    cluster.once("fetch", change)

    assert cluster.backed_up(await cluster.back_up()) == [1, 3]


@in_virtual_time
async def test_records_that_arrive_after_the_count_need_no_second_round():
    cluster = with_records(1)
    cluster.compacted = {"web"}
    cluster.once("settle", lambda: cluster.write(data(2, producer=1), marker(3, 1)), skipped=1)

    assert (cluster.backed_up(await cluster.back_up()), cluster.count("export")) == ([1, 2, 3], 3)


@in_virtual_time
async def test_copy_from_before_an_unclean_election_is_discarded():
    cluster = with_records(1, 2)

    def elect():
        cluster.change(leader_epoch=1, unclean_epoch=1)
        cluster.logs_by_partition[WEB][0] = placed([data(7)])[0]

    cluster.once("fetch", elect, skipped=1)

    assert cluster.backed_up(await cluster.back_up()) == [7, 2]


@in_virtual_time
async def test_topic_that_is_deleted_during_its_copy_is_left_out():
    cluster = with_records(1)
    cluster.once("fetch", lambda: cluster.delete("web"))

    assert ((await cluster.back_up()).topics, now_ms()) == ((), 0)


@pytest.mark.parametrize("has_previous", [False, True])
@in_virtual_time
async def test_backup_finishes_although_a_topic_is_deleted_in_every_round(has_previous):
    def replace_temporary_topic():
        cluster.create("temporary")
        cluster.write(7, where=("temporary", 0))

    def before(kind, request):
        if kind == "fetch" and request.partitions[0].topic == "web":
            replace_temporary_topic()

    cluster = with_records(1)
    if has_previous:
        await cluster.back_up()
    replace_temporary_topic()
    cluster.before = before

    manifest = await cluster.back_up()

    assert (cluster.backed_up(manifest), cluster.backed_up(manifest, "temporary")) == ([1], [7])


@in_virtual_time
async def test_new_topic_that_is_recreated_before_its_copy_is_copied_again():
    cluster = with_records(1)
    await cluster.back_up()
    cluster.create("new")
    cluster.write(7, where=("new", 0))
    cluster.once("fetch", lambda: (cluster.create("new"), cluster.write(8, 9, where=("new", 0))))

    assert cluster.backed_up(await cluster.back_up(), "new") == [8, 9]


@in_virtual_time
async def test_backup_finishes_although_two_logs_expire_in_the_middle_of_its_rounds():
    def before(kind, request):
        if kind == "fetch" and request.partitions[0].partition == 15:
            for where in expiring:
                cluster.starts[where] = cluster.end(where)
                cluster.write(1, where=where)
            expiring.add(("short", 0))

    cluster, expiring = with_records(1), {WEB}
    cluster.create("calm", 30)
    cluster.create("short")
    for where in cluster.logs_by_partition.keys() - {WEB}:
        cluster.write(1, where=where)
    cluster.before = before

    manifest = await cluster.back_up()

    assert (cluster.backed_up(manifest), cluster.backed_up(manifest, "short")) == ([1], [1])


def damage(cluster):
    (batch,) = cluster.logs_by_partition[WEB]
    cluster.logs_by_partition[WEB] = [RecordBatch.at(bytes(batch.view)[:-1] + b"?")]


@pytest.mark.parametrize(
    ("fault", "reason", "after_ms"),
    [
        (
            lambda it: it.logs_by_partition[WEB].clear(),
            "cannot .* web-0 ends at offset 0",
            TIMEOUT_MS,
        ),
        (lambda _: raising(PolicyViolationError("no"))(), "cannot back up web-0: no", 0),
        (damage, "web-0: .* damaged on its way", 0),
    ],
)
@in_virtual_time
async def test_failed_fetch_is_reported_with_its_partition(fault, reason, after_ms):
    cluster = with_records(1)
    cluster.once("fetch", lambda: fault(cluster))

    with pytest.raises(BackupError, match=f"^{reason}"):
        await cluster.back_up()

    assert now_ms() == after_ms


# --- Leaders ---


@in_virtual_time
async def test_call_follows_a_change_of_leader():
    cluster, addresses = Scripted(), []
    (leaders := Leaders(cluster)).learn(cluster.image)
    cluster.change(leader=OTHER)

    async def call(address):
        addresses.append(address)
        if address == ME:
            raise NotLeaderOrFollowerError

    await leaders.call(WEB, call)
    await leaders.call(WEB, call)

    assert (addresses, cluster.count("renew"), cluster.count("describe")) == (
        [ME, OTHER, OTHER],
        1,
        1,
    )
    with pytest.raises(UnknownTopicOrPartitionError, match="web-1 does not exist"):
        await leaders.log_start(TopicPartition("web", 1))


@in_virtual_time
async def test_topic_that_a_leader_hides_is_described_to_learn_why():
    cluster = Scripted()
    cluster.hidden = {"web"}
    cluster.always("describe", raising(PolicyViolationError("may not describe")))

    with pytest.raises(PolicyViolationError):
        await cluster.back_up()


@in_virtual_time
async def test_count_is_continued_until_it_is_exact():
    cluster, found = Scripted(), ListOffsetsResponse.Partition
    counts = iter(
        [found(topic="web", records=9, is_upper_bound=True), found(topic="web", records=7)]
    )
    cluster.ListOffsets = lambda _: ListOffsetsResponse(partitions=[next(counts)])

    assert await Leaders(cluster).count({WEB: range(9)}) == {WEB: 7}
    assert await Leaders(cluster).count({WEB: range(0)}) == {WEB: 0}


@in_virtual_time
async def test_partition_that_a_response_omits_is_not_counted_as_empty():
    class Omitting(Scripted):
        async def call_at(self, *_):
            return ListOffsetsResponse()

    with pytest.raises(LeaderNotAvailableError, match="no result for web-0"):
        await Leaders(Omitting()).count({WEB: range(1)})
