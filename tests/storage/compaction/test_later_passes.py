"""Later compactions remove what earlier ones had to keep, on time, and reject damaged files."""

import pytest

from ottla.model.replacing import replace
from ottla.storage.compaction.aborted import AbortedTransactions
from ottla.storage.compaction.latest_offsets import LatestOffsets
from ottla.storage.log.compaction_note import read_compacted_to
from ottla.storage.log_config import INT64_MAX, CompactionConfig
from ottla.storage.segment.damage import DamagedLogError
from tests.storage.compacting import compact, keyed, records_in
from tests.storage.world import NOW_MS, World, batches_in, marker

RETENTION_MS = 1_000


@pytest.fixture
def world():
    config = CompactionConfig(dirty_ratio_min=0.0, delete_retention_ms=RETENTION_MS)
    return World(segment_bytes=600, compaction=config)


def close_segment(world, *batches):
    for batch in batches:
        world.append(batch)
    world.log.roll(now_ms=NOW_MS)
    world.log.flush()


def compact_after(world, passed_ms):
    """Compacts with a new key, which makes the log due."""
    close_segment(world, keyed((b"%d" % world.log.log_end_offset, b"")))
    assert compact(world, now_ms=NOW_MS + passed_ms)


def horizon_ms(world):
    return read_compacted_to(world.log.directory, file_system=world.disk).horizon_ms


def test_emptied_batch_is_removed_once_its_producer_is_forgotten(world):
    close_segment(world, keyed((b"a", b"1"), producer=5), keyed((b"a", b"2")))
    compact(world)
    assert 5 in [batch.header.producer_id for batch in batches_in(world.log)]

    world.log.producer_states.clear()
    compact_after(world, 0)

    assert 5 not in [batch.header.producer_id for batch in batches_in(world.log)]


@pytest.mark.parametrize("passes", [1, 2, 3], ids=["new", "keys read", "hashes known"])
def test_tombstone_is_removed_exactly_at_its_horizon(world, passes):
    close_segment(world, keyed((b"a", None), (b"b", b"1")))
    compact(world)
    for _ in range(passes - 1):
        compact_after(world, RETENTION_MS - 1)
    assert records_in(world.log)[0] == (0, b"a", None)
    assert horizon_ms(world) == NOW_MS + RETENTION_MS

    compact_after(world, RETENTION_MS)

    assert records_in(world.log)[0] == (1, b"b", b"1")
    assert horizon_ms(world) is None


def test_earliest_of_several_horizons_is_recorded(world):
    close_segment(world, keyed((b"a", None)))
    compact(world)
    close_segment(world, keyed((b"b", None)))

    compact(world, now_ms=NOW_MS + 1)

    assert horizon_ms(world) == NOW_MS + RETENTION_MS


def test_marker_without_records_is_removed_exactly_at_its_horizon(world):
    close_segment(world, marker(producer=5, aborted=False))
    world.log.producer_states.clear()
    for passed_ms in (0, RETENTION_MS - 1):
        compact_after(world, passed_ms)
        assert any(batch.header.is_control for batch in batches_in(world.log))
        assert horizon_ms(world) == NOW_MS + RETENTION_MS

    compact_after(world, RETENTION_MS)

    assert not any(batch.header.is_control for batch in batches_in(world.log))


def test_marker_that_alone_holds_a_producers_epoch_is_kept(world):
    close_segment(world, marker(producer=5, aborted=True))

    for passed_ms in (0, RETENTION_MS):
        compact_after(world, passed_ms)

    assert any(batch.header.is_control for batch in batches_in(world.log))


def test_keys_of_compacted_segments_are_not_read_into_the_table_again(world):
    close_segment(world, keyed((b"a", b"v" * 500)))
    compact(world)
    close_segment(world, keyed((b"b", b"v" * 500)))
    read = []

    compact(world, has_read=read.append)

    assert len(read) == 3, "the new batch twice, the old one once"


def test_damaged_batch_stops_the_compaction_and_is_located(world):
    close_segment(world, keyed((b"a", b"1")), keyed((b"a", b"2")))
    first, second = (batch.header.size_bytes for batch in batches_in(world.log))
    path = world.log.directory / world.names(".log")[0]
    world.disk.flip_bit(path, first + second - 1)

    with pytest.raises(DamagedLogError) as raised:
        compact(world)

    damage = raised.value.damage
    assert (damage.path, damage.position, damage.offset) == (path, first, 1)
    assert world.names(".cleaned") == []


def test_tombstone_gets_a_horizon_when_its_retention_becomes_finite(world):
    finite = world.log.config
    forever = replace(finite.compaction, delete_retention_ms=INT64_MAX)
    world.log.reconfigure(replace(finite, compaction=forever))
    close_segment(world, keyed((b"a", None)))
    for _ in range(3):
        compact_after(world, 0)

    world.log.reconfigure(finite)
    compact_after(world, 0)

    assert horizon_ms(world) == NOW_MS + RETENTION_MS


def test_batch_at_which_the_last_pass_ended_does_not_replace_itself():
    latest = LatestOffsets(start_offset=1, bytes_max=1)

    latest.add_all([keyed((b"a", b"1"))], AbortedTransactions(()))

    assert list(latest.without_later([b"a"])) == [0]
