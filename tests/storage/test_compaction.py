"""Compaction keeps the last record of each key, and everything else that a reader relies on."""

import errno
from contextlib import suppress
from random import Random

import pytest

from ottla.common.record.batch import split_batches, with_header
from ottla.common.record.compression import Codec
from ottla.common.record.reader import iterate_records
from ottla.common.runtime.open_files import OpenFiles
from ottla.model.errors import TransientStorageError
from ottla.model.ids import Offset
from ottla.storage.directory.partition_files import remove_partition
from ottla.storage.log.log import PartitionLog
from ottla.storage.log_config import CompactionConfig
from simulation.machines.disk import SimulatedDisk
from tests.storage.compacting import compact, keyed, records_in, table_of
from tests.storage.world import NOW_MS, World, batches_in, marker
from tests.support.seeds import seeds

DAY_MS = 24 * 3_600_000


def new_world(**compaction: int) -> World:
    return World(segment_bytes=600, compaction=CompactionConfig(dirty_ratio_min=0.0, **compaction))


def roll_and_flush(world: World) -> None:
    world.log.roll(now_ms=NOW_MS)
    world.log.flush()


def test_only_the_last_record_of_each_key_is_kept_at_its_offset() -> None:
    world = new_world()
    world.append(keyed((b"a", b"1"), (b"b", b"1"), (b"a", b"2")))
    world.append(keyed((b"b", b"2")))
    roll_and_flush(world)

    assert compact(world)

    assert records_in(world.log) == [(2, b"a", b"2"), (3, b"b", b"2")]
    assert world.findings() == []


def with_restart_point_in_a_closed_segment() -> World:
    world = new_world()
    world.append(keyed((b"a", b"1")))
    world.log.begin_restart_point()()
    world.append(keyed((b"a", b"2")))
    roll_and_flush(world)
    world.append(keyed((b"b", b"1")))
    return world


def test_restart_point_can_follow_one_whose_segment_was_compacted() -> None:
    world = with_restart_point_in_a_closed_segment()
    compact(world)

    world.log.begin_restart_point()()

    assert world.names(".snapshot") == [world.file(each, ".snapshot").name for each in (2, 3)]


def test_restart_point_can_be_made_after_a_swap_has_removed_the_last_one() -> None:
    world = with_restart_point_in_a_closed_segment()
    world.disk.remove(world.file(1, ".snapshot"))  # the swap has not taken effect yet

    world.log.begin_restart_point()()

    assert world.log.failure is None


def test_active_segment_is_left_alone_and_counts_for_nothing() -> None:
    world = new_world()
    world.append(keyed((b"a", b"1"), (b"a", b"2")))
    roll_and_flush(world)
    world.append(keyed((b"a", b"3")))

    compact(world)

    assert records_in(world.log) == [(1, b"a", b"2"), (2, b"a", b"3")]


def test_nothing_beyond_the_stable_offset_is_touched() -> None:
    world = new_world()
    for value in (b"1", b"2", b"3"):
        world.append(keyed((b"a", value)))
        roll_and_flush(world)

    compact(world, stable_offset=2)

    assert records_in(world.log) == [(1, b"a", b"2"), (2, b"a", b"3")]


def test_deletion_can_be_read_until_its_horizon() -> None:
    world = new_world(delete_retention_ms=DAY_MS)
    world.append(keyed((b"a", b"1"), (b"b", b"1")))
    world.append(keyed((b"a", None), at_ms=NOW_MS + 7))
    roll_and_flush(world)

    compact(world)
    assert records_in(world.log) == [(1, b"b", b"1"), (2, b"a", None)]
    *_, last = batches_in(world.log)
    assert last.header.has_delete_horizon
    assert last.header.max_timestamp == NOW_MS + 7

    assert not compact(world, now_ms=NOW_MS + DAY_MS)
    assert compact(world, now_ms=NOW_MS + 2 * DAY_MS)
    assert records_in(world.log) == [(1, b"b", b"1")]
    assert not compact(world, now_ms=NOW_MS + 9 * DAY_MS)


def test_record_keeps_its_timestamp_when_its_batch_gets_a_horizon() -> None:
    world = new_world()
    world.append(keyed((b"a", b"1"), (b"b", None), (b"c", b"1"), at_ms=NOW_MS - 10))
    roll_and_flush(world)

    compact(world)

    found = world.log.offset_for_timestamp(NOW_MS - 8, end_offset=world.log.log_end_offset)
    assert found is not None
    assert (found.offset, found.timestamp_ms) == (2, NOW_MS - 8)


def test_aborted_records_go_and_do_not_replace_others() -> None:
    world = new_world()
    world.append(keyed((b"a", b"1")))
    world.append(keyed((b"a", b"never"), producer=5, transactional=True))
    world.append(marker(producer=5, aborted=True))
    roll_and_flush(world)

    compact(world)

    assert records_in(world.log) == [(0, b"a", b"1")]


def test_marker_goes_after_its_transaction_and_its_horizon() -> None:
    world = new_world(delete_retention_ms=DAY_MS)
    world.append(keyed((b"a", b"1"), producer=5, transactional=True))
    world.append(marker(producer=5, aborted=False))
    world.append(keyed((b"a", b"2")))
    roll_and_flush(world)
    world.log.producer_states.clear()  # it has been silent for long

    def markers() -> int:
        return sum(batch.header.is_control for batch in batches_in(world.log))

    compact(world)
    assert markers() == 1
    for days, left in ((1, 1), (2, 0)):
        world.append(keyed((b"%d" % days, b"")))
        roll_and_flush(world)
        compact(world, now_ms=NOW_MS + days * DAY_MS)
        assert markers() == left


@pytest.mark.parametrize("lost", [".none", ".snapshot"])
def test_retry_is_recognised_after_all_records_of_its_batch_have_gone(lost: str) -> None:
    world = new_world()
    sent = [keyed((b"a", b"%d" % number), producer=5, sequence=number) for number in range(7)]
    for batch in sent:
        world.append(batch)
    world.append(keyed((b"a", b"end")))
    roll_and_flush(world)
    compact(world)
    assert records_in(world.log) == [(7, b"a", b"end")]

    for name in world.names(lost):
        world.disk.remove(world.log.directory / name)
    world.kill()

    for number in range(2, 7):
        assert world.append(sent[number]).base_offset == number


def test_records_without_keys_go() -> None:
    world = new_world()
    world.append_each(3)
    world.append(keyed((b"a", b"1")))
    roll_and_flush(world)

    compact(world)

    assert records_in(world.log) == [(3, b"a", b"1")]


def test_batch_that_cannot_be_read_stays_and_counts_for_nothing() -> None:
    world = new_world()
    world.append(keyed((b"a", b"1"), (b"b", b"1")))
    sound = keyed((b"a", b"2"), (b"b", b"2"))
    world.append(with_header(sound.header, bytes(sound.records[:-1])))
    roll_and_flush(world)
    before = [bytes(batch.view) for batch in batches_in(world.log)]

    compact(world)
    world.append(keyed((b"c", b"1")))
    roll_and_flush(world)
    compact(world)

    assert [bytes(batch.view) for batch in batches_in(world.log)][:2] == before


def test_batches_with_holes_are_compacted_as_new_ones() -> None:
    leader, follower = new_world(), new_world()
    leader.append(keyed((b"a", b"1"), (b"b", b"1"), (b"a", b"2"), (b"c", b"1"), (b"b", b"2")))
    roll_and_flush(leader)
    compact(leader)
    for batch in batches_in(leader.log):
        follower.append(batch)
    follower.append(keyed((b"c", b"2")))
    roll_and_flush(follower)

    compact(follower)

    assert records_in(follower.log) == [(2, b"a", b"2"), (4, b"b", b"2"), (5, b"c", b"2")]


def test_small_segments_become_one() -> None:
    world = new_world()
    for number in range(5):
        world.append(keyed((b"%d" % number, b"v")))
        roll_and_flush(world)

    compact(world)

    assert world.segment_bases() == [0, 5]
    assert [offset for offset, _, _ in records_in(world.log)] == [0, 1, 2, 3, 4]


def test_segment_in_which_nothing_changes_is_not_written_again() -> None:
    world = new_world()
    world.append(keyed((b"a", b"v" * 500)))
    world.append(keyed((b"b", b"v" * 500)))
    roll_and_flush(world)
    file = world.log.segments.all[0].log

    compact(world)

    assert world.log.segments.all[0].log is file


def test_gap_begins_where_a_copy_of_the_log_goes_on() -> None:
    world = new_world()
    for number in range(5):
        world.append(keyed((b"a", b"%d" % number)))
    roll_and_flush(world)
    compact(world)

    read = world.log.read(Offset(2), max_bytes=1000, end_offset=Offset(5))

    assert read is not None
    assert (read.base_offset, read.next_offset) == (2, 5)


def test_gaps_separate_leader_epochs() -> None:
    world = new_world()
    for epoch in (1, 1, 2, 2, 3):
        world.append(keyed((b"a", b"v")), epoch=epoch)
    roll_and_flush(world)
    compact(world)
    world.disk.remove(world.log.directory / "leader-epoch-checkpoint")

    world.kill()

    assert world.epochs() == [(1, 0), (2, 2), (3, 4)]


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(12, quick=4))
def test_compacted_log_is_the_table_that_was_kept_beside_it(seed: int) -> None:
    random = Random(seed)
    world = World(
        segment_bytes=random.choice((1_000, 2_000, 9_000)),
        compaction=CompactionConfig(
            dirty_ratio_min=random.choice((0.0, 0.5)), delete_retention_ms=random.choice((0, 100))
        ),
    )
    table: dict[bytes | None, bytes] = {}
    keys = random.choice((30, 3_000))
    now_ms = NOW_MS
    for _ in range(60):
        pairs = [
            (b"k" * random.choice((1, 40)) + b"%d" % random.randrange(keys), random.randbytes(9))
            for _ in range(random.randint(1, 12))
        ]
        written = [(key, None if value[0] < 80 else value) for key, value in pairs]
        world.append(keyed(*written, at_ms=now_ms, codec=random.choice(list(Codec))))
        for key, value in written:
            if value is None:
                table.pop(key, None)
            else:
                table[key] = value
        now_ms += random.randrange(50)
        if random.random() < 0.3:
            roll_and_flush(world)
            compact(world, now_ms=now_ms)
            assert table_of(world.log) == table
        if random.random() < 0.1:
            random.choice((world.restart, world.kill))()
            assert table_of(world.log) == table
    roll_and_flush(world)
    compact(world, now_ms=now_ms)
    assert table_of(world.log) == table
    assert world.findings() == []


@pytest.mark.parametrize(
    ("operation", "name_suffix"),
    [
        ("rename", ".index.cleaned"),
        ("rename", ".log.cleaned"),
        ("sync_directory", ""),
        ("rename", ".log"),
        ("rename", ".timeindex.swap"),
        ("rename", ".log.swap"),
    ],
)
def test_swap_goes_on_where_it_was_short_of_something(operation: str, name_suffix: str) -> None:
    world = new_world()
    for number in range(4):
        world.append(keyed((b"a", b"%d" % number), (b"%d" % number, b"")))
        roll_and_flush(world)
    expected = table_of(world.log)

    def be_short() -> None:
        world.disk.fail(operation, errno.EMFILE, name_suffix=name_suffix)

    compact(world, before_swap=be_short)

    assert world.segment_bases() == [0, 8]
    assert table_of(world.log) == expected
    assert world.log.failure is None
    world.kill()
    assert table_of(world.log) == expected
    assert world.findings() == []


def test_old_segments_without_descriptors_are_readable_during_a_swap() -> None:
    files = OpenFiles(SimulatedDisk(seed=1), descriptors_max=1)
    world = World(files, compaction=CompactionConfig(dirty_ratio_min=0.0))
    for number in range(4):
        world.append(keyed((b"a", b"%d" % number)))
        roll_and_flush(world)
    before, during = records_in(world.log), []

    compact(world, during_swap=lambda: during.extend(records_in(world.log)))

    assert during == before


def test_aborted_transactions_of_old_segments_are_known_during_a_swap() -> None:
    world = new_world()
    for producer in (5, 6):
        world.append(keyed((b"a", b"never"), producer=producer, transactional=True))
        world.append(marker(producer=producer, aborted=True))
        roll_and_flush(world)
    world.restart()  # indexes are opened on first use
    aborted = []

    def look_up() -> None:
        aborted.extend(world.log.aborted_transactions(start_offset=0, end_offset=4))

    compact(world, during_swap=look_up)

    assert [each.producer_id for each in aborted] == [5, 6]


def test_replaced_segments_are_closed_although_their_partition_was_deleted() -> None:
    files = OpenFiles(SimulatedDisk(seed=1), descriptors_max=100)
    world = World(files, compaction=CompactionConfig(dirty_ratio_min=0.0))
    world.append(keyed((b"a", b"1"), (b"a", b"2")))
    roll_and_flush(world)

    def delete_partition() -> None:
        removed = world.log.end_swap(world.log.swap)
        world.log.abandon()
        assert remove_partition(world.log.directory, file_system=files)
        removed.remove()
        raise StopIteration

    with pytest.raises(StopIteration):
        compact(world, during_swap=delete_partition)

    assert files.descriptors == 0


def test_log_is_cut_and_closed_in_the_midst_of_a_swap() -> None:
    for next_step in ("cut", "close"):
        world = new_world()
        for number in range(4):
            world.append(keyed((b"a", b"%d" % number), (b"%d" % number, b"")))
            roll_and_flush(world)

        def go_on(world: World = world, next_step: str = next_step) -> None:
            world.disk.fail("rename", errno.EMFILE, name_suffix=".log.swap")
            swap = world.log.swap
            assert swap is not None
            with suppress(TransientStorageError):
                world.log.carry_out_swap(swap, now_ms=NOW_MS)
            if next_step == "cut":
                world.log.truncate_to(Offset(7), now_ms=NOW_MS)
            else:
                world.restart()
            raise StopIteration

        with suppress(StopIteration):
            compact(world, before_swap=go_on)

        assert [key for _, key, _ in records_in(world.log)][:3] == [b"0", b"1", b"2"]
        assert world.findings() == []


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(8, quick=2))
def test_readers_in_the_midst_of_a_compaction_miss_nothing_and_see_no_older_value_later(
    seed: int,
) -> None:
    random = Random(seed)
    world = new_world()
    readers = [TableReader(world.log) for _ in range(4)]

    def read_on() -> None:
        for reader in readers:
            for _ in range(random.randrange(4)):
                reader.read_on()

    for number in range(80):
        keys = random.sample(range(12), 3)
        pairs = [(b"%d" % key, None if key == number % 12 else b"%d" % number) for key in keys]
        world.append(keyed(*pairs))
        if number % 5 == 0:
            roll_and_flush(world)
            compact(world, before_swap=read_on)
        read_on()

    for reader in readers:
        while reader.position < world.log.log_end_offset:
            reader.read_on()
        assert reader.table == table_of(world.log)


class TableReader:
    """Reads a log batch after batch, as a consumer does that keeps a table."""

    def __init__(self, log: PartitionLog) -> None:
        self._log = log
        self._read: dict[bytes | None, int] = {}
        self.position = Offset(0)
        self.table: dict[bytes | None, bytes] = {}

    def read_on(self) -> None:
        end_offset = self._log.log_end_offset
        if self.position == end_offset:
            return
        read = self._log.read(self.position, max_bytes=1, end_offset=end_offset)
        assert read is not None
        assert read.base_offset <= self.position < read.next_offset
        for batch in split_batches(read.records):
            for record in iterate_records(batch):
                if record.offset >= self.position:
                    self.table.pop(record.key, None)
                    if record.value is not None:
                        assert int(record.value) >= self._read.get(record.key, 0)
                        self._read[record.key] = int(record.value)
                        self.table[record.key] = record.value
        self.position = read.next_offset
