"""The active segment is closed in time for the maximum lag, and a flush makes it compactable."""

from ottla.storage.log_config import CompactionConfig
from tests.storage.compacting import compact, keyed
from tests.storage.world import NOW_MS, World

CONFIG = CompactionConfig(lag_max_ms=10_000)


def test_flush_without_new_records_syncs_a_closed_segment():
    world = World(compaction=CONFIG)
    world.append(keyed((b"a", b"1")))
    world.log.flush()
    world.log.roll(now_ms=NOW_MS)
    assert not compact(world)

    world.log.flush()

    assert not world.log.has_unsynced_segment
    assert compact(world)


def test_restart_does_not_start_the_lag_again():
    world = World(compaction=CONFIG)
    world.append(keyed((b"a", b"1"), at_ms=NOW_MS - 9_000), now_ms=NOW_MS - 9_000)

    world.restart()

    assert world.log.roll_for_compaction(now_ms=NOW_MS)


def test_old_records_that_are_loaded_now_share_a_segment():
    world = World(compaction=CONFIG)
    world.append(keyed((b"a", b"1")))
    world.log.roll(now_ms=NOW_MS)
    world.append(keyed((b"a", b"1"), at_ms=5))

    assert not world.log.roll_for_compaction(now_ms=NOW_MS + 5_000)
    assert world.log.roll_for_compaction(now_ms=NOW_MS + 5_001)
