"""Compaction takes only space that is free, and frees a full disk if what stays of a log fits."""

import pytest

from ottla.cluster.replicas.compaction.compactor import NEARLY_FULL_INTERVAL_MS
from ottla.cluster.replicas.compaction.messages import GroupCompacted
from ottla.common.record.batch import read_header
from ottla.model.replacing import replace
from ottla.storage.log.compaction_note import read_compacted_to
from tests.cluster.compactions import CONFIG, MIB, CompactionsHere, compactor_of, keys_in
from tests.cluster.small_disk import KEPT, RESERVE, SmallWorld
from tests.cluster.world import START_MS, until
from tests.storage.compacting import keyed

VALUE = b"v" * (MIB // 4)
MOSTLY_LIVE = [0, *range(24)]
MOSTLY_OBSOLETE = [0, 1] * 12


@pytest.fixture
async def world():
    running = SmallWorld()
    await running.start()
    await running.create_topic("table", cleanup_policy="compact")
    yield running
    await running.stop()


class Watched(CompactionsHere):
    """Records the free space, and lets the directory measure it, before each report."""

    def __init__(self, world):
        super().__init__(world.disk)
        self.free = []
        self.between = lambda _: (self.free.append(world.free_bytes), world.directory.look())


async def write(world, keys, value=VALUE):
    for key in keys:
        await world.appended(bytes(keyed((b"%d" % key, value), at_ms=START_MS).view), name="table")


async def synced(world):
    table = world.partition("table")
    table.sync()
    await until(lambda: not table.log.has_unsynced_segment)


async def segment(world, keys, value=VALUE):
    await write(world, keys, value)
    world.partition("table").log.roll(now_ms=START_MS)
    await synced(world)


def leftovers(world):
    names = world.disk.list(world.partition("table").log.directory)
    return [name for name in names if name.endswith(".cleaned")]


async def test_segment_that_does_not_fit_waits_with_a_warning_and_writes_nothing(world, caplog):
    await segment(world, MOSTLY_LIVE)
    world.leave_free(KEPT + 5 * MIB)
    compactions = Watched(world)
    compactor = compactor_of(world, compactions)

    await compactor.run_due()

    assert set(compactions.free) == {KEPT + 5 * MIB}
    assert (compactor.failed_count, len(keys_in(world))) == (1, 25)
    assert "compaction.waiting_for_space" in caplog.messages


async def test_waiting_log_is_not_read_again_until_its_segment_fits(world):
    await segment(world, MOSTLY_LIVE)
    world.leave_free(KEPT + 5 * MIB)
    compactions = CompactionsHere(world.disk)
    compactor = compactor_of(world, compactions)
    await compactor.run_due()
    await compactor.run_due()
    assert len(compactions.gave_way) == 1

    world.leave_free(KEPT + 7 * MIB)
    await compactor.run_due()

    assert (compactor.failed_count, len(keys_in(world))) == (0, 24)


async def test_waiting_log_is_compacted_once_new_records_make_it_obsolete(world):
    await segment(world, MOSTLY_LIVE)
    world.leave_free(KEPT + 5 * MIB)
    compactor = compactor_of(world)
    await compactor.run_due()

    await segment(world, range(24), b"small")
    await compactor.run_due()

    assert len(keys_in(world)) == 24


async def test_space_that_another_writer_has_claimed_is_not_taken(world):
    await segment(world, MOSTLY_LIVE)
    world.leave_free(KEPT + 7 * MIB)

    with world.directory.spare.claim(2 * MIB, what="a merge"):
        await compactor_of(world).run_due()

    assert len(keys_in(world)) == 25


async def test_segments_that_do_not_fit_together_are_compacted_one_by_one(world):
    for first in range(0, 28, 7):
        await segment(world, [first, *range(first, first + 7)])
    world.leave_free(KEPT + 3 * MIB)
    compactions = Watched(world)

    await compactor_of(world, compactions).run_due()

    assert (len(keys_in(world)), leftovers(world)) == (28, [])
    assert min(compactions.free) >= KEPT


async def test_replaced_segment_is_kept_for_its_delay_while_space_is_plentiful(world):
    await segment(world, MOSTLY_OBSOLETE)

    await compactor_of(world).run_due()

    assert leftovers(world)


async def test_full_disk_is_freed_by_compacting_an_active_segment(world):
    await write(world, MOSTLY_OBSOLETE)
    world.leave_free(RESERVE - 1)
    compactor = compactor_of(world)

    await compactor.run_due()
    await synced(world)
    await compactor.run_due()

    assert len(keys_in(world)) == 2
    assert world.free_bytes > 6 * MIB


@pytest.mark.extended
async def test_full_disk_does_not_wait_for_the_dirty_ratio(world):
    await segment(world, range(30))
    await compactor_of(world).run_due()
    await segment(world, [30, 30])
    await compactor_of(world).run_due()
    assert len(keys_in(world)) == 32
    world.leave_free(RESERVE // 2)

    await compactor_of(world).run_due()

    assert len(keys_in(world)) == 31


async def test_nearly_full_disk_is_checked_often(world):
    compactor = compactor_of(world, config=replace(CONFIG, backoff_ms=60_000))
    world.leave_free(2 * RESERVE - 1)

    assert compactor.interval_ms == NEARLY_FULL_INTERVAL_MS


async def test_full_disk_respects_the_minimum_compaction_lag(world):
    await world.alter_topic("table", cleanup_policy="compact", min_compaction_lag_ms="60000")
    await write(world, MOSTLY_OBSOLETE)
    world.leave_free(RESERVE // 2)

    await compactor_of(world).run_due()

    assert world.partition("table").log.segment_count == 1


async def test_borrowing_from_the_reserve_does_not_reject_producers(world):
    await segment(world, MOSTLY_OBSOLETE)
    world.leave_free(RESERVE + MIB // 8)
    compactions = Watched(world)

    await compactor_of(world, compactions).run_due()

    assert min(compactions.free) < RESERVE
    assert (world.directory.is_full, len(keys_in(world))) == (False, 2)


async def test_segment_that_frees_little_does_not_borrow(world):
    await segment(world, [0, *range(5)])
    world.leave_free(KEPT)

    await compactor_of(world).run_due()

    assert len(keys_in(world)) == 6


@pytest.mark.extended
async def test_later_segment_is_compacted_although_an_earlier_one_does_not_fit(world):
    await segment(world, MOSTLY_LIVE)
    await segment(world, [99] * 20)
    world.leave_free(RESERVE // 2)

    await compactor_of(world).run_due()

    assert len(keys_in(world)) == 26


async def test_tombstone_does_not_start_to_expire_while_its_value_is_skipped(world):
    await segment(world, MOSTLY_LIVE)
    await write(world, [5], None)
    await segment(world, [99] * 20)
    world.leave_free(RESERVE // 2)
    log = world.partition("table").log

    await compactor_of(world).run_due()

    tombstone = log.read(25, max_bytes=1, end_offset=26)
    assert not read_header(tombstone.records).has_delete_horizon
    assert read_compacted_to(log.directory, file_system=world.disk).offset < 0


async def test_compaction_gives_way_to_what_fills_the_disk_meanwhile(world):
    await segment(world, MOSTLY_LIVE)
    world.leave_free(KEPT + 7 * MIB)

    class Interrupted(CompactionsHere):
        def run(self, job, ask):
            def fill_and_ask(request):
                if leftovers(world):
                    world.leave_free(KEPT)
                return ask(request)

            return super().run(job, fill_and_ask)

    await compactor_of(world, Interrupted(world.disk)).run_due()

    assert (len(keys_in(world)), leftovers(world)) == (25, [])
    assert not world.directory.spare.claims


@pytest.mark.extended
async def test_abandoned_segment_does_not_keep_its_space(world):
    await segment(world, MOSTLY_LIVE)
    compactions = CompactionsHere(world.disk)
    log = world.partition("table").log

    def truncate(report):
        if isinstance(report, GroupCompacted):
            log.truncate_to(20, now_ms=START_MS).remove()

    compactions.between = truncate
    await compactor_of(world, compactions).run_due()

    assert leftovers(world) == []
