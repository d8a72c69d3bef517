"""A backup makes only the requests that it needs, retries them, and leaves none in flight."""

import asyncio
from types import SimpleNamespace

import pytest

from ottla.common.record.batch import RecordBatch
from ottla.common.record.rewriting import gap
from ottla.model.errors import (
    NotLeaderOrFollowerError,
    OffsetOutOfRangeError,
    PolicyViolationError,
)
from ottla.model.ids import TopicPartition
from ottla.tools.backup.capture import create_backup
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.leaders import COUNT_REQUESTS_MAX, Leaders
from ottla.tools.backup.manifest import PartitionBackup
from ottla.tools.backup.restore_topic import send_in_order
from ottla.tools.backup.store import BackupStore
from ottla.v1.backups_pb2 import SettleTransactionsRequest
from ottla.v1.log_pb2 import ListOffsetsResponse
from simulation.loop import let_pass, now_ms
from tests.cluster.world import ME, OTHER
from tests.support.virtual_time import Threads, in_virtual_time
from tests.tools.backup.scripted import TIMEOUT_MS, WEB, Scripted
from tests.tools.backup.test_capture import compact, raising, with_records

LARGE_CHUNKS = {"chunk_bytes": 2**20}


def rounds_of(cluster):
    """The metadata is exported once at the start, and twice per round."""
    return (cluster.count("export") - 1) / 2


async def backed_up_once(cluster):
    await cluster.back_up()
    cluster.calls.clear()
    return cluster


# --- The cut ---


@in_virtual_time
async def test_topic_that_is_being_restored_is_left_out_and_named():
    cluster = Scripted()
    cluster.create("copy", configs={"restore.incomplete": "true"})

    created = await create_backup(cluster, cluster.store, advance=cluster.advance)

    assert ([each.name for each in created.manifest.topics], created.left_out) == (
        ["web"],
        ["copy"],
    )


@in_virtual_time
async def test_only_compacted_logs_are_counted():
    cluster = with_records(1)
    cluster.create("table")
    cluster.write(1, where=("table", 0))
    cluster.compacted = {"table"}

    await cluster.back_up()

    counts = cluster.requests("from_offset")
    assert [each.topic for request in counts for each in request.partitions] == ["table"]


def with_one_broker_that_responds(**fields):
    cluster = Scripted()
    cluster.create("other", leader=OTHER, replicas=(OTHER,), in_sync_replicas=(OTHER,))
    cluster.always(
        "settle", lambda: setattr(cluster, "settled", fields if cluster.address == OTHER else {})
    )
    return cluster


@in_virtual_time
async def test_one_broker_that_lags_behind_the_controller_prevents_a_cut():
    with pytest.raises(BackupError, match="a broker lags behind the controller"):
        await with_one_broker_that_responds(metadata_offset=1).back_up()


@pytest.mark.parametrize("kind", ["settle", "fetch"])
@in_virtual_time
async def test_request_is_retried_after_the_backoff_of_the_client_however_late_it_fails(kind):
    class Patient(Scripted):
        def backoff(self):
            return SimpleNamespace(next_delay_ms=lambda: 2_500)

    (cluster := Patient()).write(1)
    cluster.once(kind, raising(NotLeaderOrFollowerError()))
    await let_pass(TIMEOUT_MS)

    assert (cluster.backed_up(await cluster.back_up()), now_ms()) == ([1], TIMEOUT_MS + 2_500)


# --- Rounds ---


@in_virtual_time
async def test_offset_out_of_range_without_a_new_log_start_causes_another_round():
    def fail_in_the_first_round():
        if rounds_of(cluster) < 1:
            assert cluster.count("fetch") == 1, "the fetch was repeated in the same round"
            raise OffsetOutOfRangeError

    cluster = with_records(1)
    cluster.always("fetch", fail_in_the_first_round)

    assert (cluster.backed_up(await cluster.back_up()), rounds_of(cluster)) == ([1], 2)


@in_virtual_time
async def test_growing_log_with_a_gap_is_counted_and_complete_in_the_second_round():
    cluster = with_records(1, 2, **LARGE_CHUNKS)
    compact(cluster, 0)
    cluster.always("earliest", lambda: cluster.write(3))

    assert (cluster.backed_up(await cluster.back_up()), rounds_of(cluster)) == ([2, 3, 3], 2)


@in_virtual_time
async def test_gap_in_an_earlier_range_than_the_last_causes_another_round():
    cluster = await backed_up_once(with_records(1, 2, 3))
    compact(cluster, 0)
    cluster.write(4)

    assert (cluster.backed_up(await cluster.back_up()), rounds_of(cluster)) == ([2, 3, 4], 2)


@in_virtual_time
async def test_backup_has_no_manifest_if_its_last_file_is_not_stored():
    cluster = with_records(1)
    bucket = cluster.bucket
    bucket.before_call = lambda _, name: setattr(bucket, "is_down", name.endswith(".metadata"))

    with pytest.raises(BackupError, match="unavailable"):
        await cluster.back_up()

    assert cluster.store.numbers() == []


# --- Reuse ---


@in_virtual_time
async def test_small_last_chunk_of_an_unchanged_log_is_reused_by_every_backup():
    cluster = await backed_up_once(with_records(1, **LARGE_CHUNKS))

    for _ in range(2):
        await cluster.back_up()

    assert cluster.fetched() == []


@in_virtual_time
async def test_chunk_whose_file_has_the_wrong_size_is_copied_again():
    cluster = await backed_up_once(with_records(1, 2))
    first, _ = cluster.store.manifest(1).topic("web").chunks()
    cluster.bucket.put(cluster.path(first.file), b"short")

    assert (cluster.backed_up(await cluster.back_up()), cluster.fetched()) == ([1, 2], [0])


@in_virtual_time
async def test_backup_of_an_emptied_log_has_only_its_offsets():
    cluster = await backed_up_once(with_records(1))
    cluster.starts[WEB] = 1

    partitions = (await cluster.back_up()).topic("web").partitions

    assert partitions == (PartitionBackup(start_offset=1, end_offset=1, leader_epoch=0),)


@in_virtual_time
async def test_no_chunk_is_reused_once_the_last_batch_with_records_is_deleted():
    cluster = with_records(1, gap(0, 1, leader_epoch=0))
    cluster.compacted = {"web"}
    await backed_up_once(cluster)
    cluster.starts[WEB] = 1

    await cluster.back_up()

    assert (cluster.fetched(), cluster.count("fetch")) == ([1], 1)


@in_virtual_time
async def test_no_chunk_is_reused_if_the_log_was_shorter_when_it_was_counted():
    cluster = with_records(1, 2)
    cluster.compacted = {"web"}
    await backed_up_once(cluster)
    cluster.logs_by_partition[WEB].pop()
    cluster.once("settle", lambda: cluster.write(2), skipped=1)

    await cluster.back_up()

    assert (cluster.fetched(), rounds_of(cluster)) == ([0, 1], 1)


@pytest.mark.parametrize(
    ("compacted", "measured"),
    [(set(), [(0, 4), (0, 2), (0, 1), (1, 2), (2, 4)]), ({"web"}, [(0, 4)])],
)
@in_virtual_time
async def test_changed_chunk_is_found_by_bisection_unless_the_log_is_compacted(compacted, measured):
    cluster = await backed_up_once(with_records(1, 2, 3, 4))
    compact(cluster, 0)
    cluster.compacted = compacted

    await cluster.back_up()

    asked = [each.partitions[0] for each in cluster.requests("from_offset")]
    ranges = [(each.from_offset, each.count_until) for each in asked if each.measure_bytes]
    assert ranges[:5] == measured


# --- Requests in flight ---


class Stalled:
    """A request that takes a second, or a millisecond to be cancelled."""

    in_flight = 0

    async def wait(self):
        self.in_flight += 1
        try:
            await let_pass(1_000)
        except asyncio.CancelledError:
            await let_pass(1)
            raise
        finally:
            self.in_flight -= 1


@in_virtual_time
async def test_failed_copy_cancels_its_next_fetch_and_waits_for_it():
    class Slow(Scripted):
        async def call_at(self, address, method, request):
            if self.count("fetch"):
                threads.release()  # the writer fails only once this fetch is in flight
                await stalled.wait()
            return await super().call_at(address, method, request)

    cluster, stalled, threads = Slow(), Stalled(), Threads()
    cluster.store = BackupStore(cluster.bucket, threads=lambda *_: threads)
    cluster.once("fetch", threads.hold)
    cluster.write(1, 2)
    log = cluster.logs_by_partition[WEB]
    log[0] = RecordBatch.at(bytes(log[0].view)[:-1] + b"?")

    with pytest.raises(BackupError, match="damaged on its way"):
        await cluster.back_up()

    assert (stalled.in_flight, now_ms()) == (0, 1)


@in_virtual_time
async def test_failed_restore_cancels_its_other_request_and_waits_for_it():
    stalled, requests = Stalled(), iter(["rejected", "stalled", None])

    async def send(request):
        if request == "rejected":
            raise PolicyViolationError
        await stalled.wait()

    with pytest.raises(PolicyViolationError):
        await send_in_order(lambda: asyncio.sleep(0, next(requests)), send)

    assert (stalled.in_flight, now_ms()) == (0, 1)


@in_virtual_time
async def test_error_of_one_broker_is_raised_only_after_all_have_responded():
    class Uneven(Scripted):
        async def call_at(self, address, *_):
            await let_pass(5 if address == OTHER else 0)
            raise PolicyViolationError(f"broker {address}")

    with pytest.raises(PolicyViolationError, match=f"broker {ME}"):
        await Leaders(Uneven()).call_brokers([ME, OTHER], None, SettleTransactionsRequest())

    assert now_ms() == 5


@in_virtual_time
async def test_missing_permission_is_reported_by_the_first_request_for_offsets():
    cluster = Scripted()
    cluster.hidden = {"web"}
    cluster.once("describe", raising(PolicyViolationError("may not describe")), skipped=1)

    with pytest.raises(PolicyViolationError):
        await Leaders(cluster).count({WEB: range(1)})


@pytest.mark.slow
@in_virtual_time
async def test_count_that_never_becomes_exact_fails_after_a_bounded_number_of_requests():
    class Endless(Scripted):
        count_requests = 0

        async def call_at(self, *_):
            self.count_requests += 1
            return response

    found = ListOffsetsResponse.Partition
    response = ListOffsetsResponse(
        partitions=[found(topic="web", partition=n, is_upper_bound=True) for n in (0, 1)]
    )
    (cluster := Endless()).create("web", 2)

    with pytest.raises(BackupError, match="counting the records of web-0 does not finish"):
        await Leaders(cluster).count({TopicPartition("web", n): range(1) for n in (0, 1)})

    assert cluster.count_requests == COUNT_REQUESTS_MAX
