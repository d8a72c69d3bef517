"""No sync can be left out: each operation on a log survives every enumerated power failure."""

from collections.abc import Callable
from copy import copy
from pathlib import Path

import pytest

from ottla.model.ids import LeaderEpoch, Offset
from ottla.storage.log_config import CompactionConfig
from simulation.machines.disk import SimulatedDisk
from tests.storage.compacting import compact, keyed
from tests.storage.crash_script import Life, check
from tests.storage.crash_states import EnumeratingDisk, check_every_crash
from tests.storage.test_compaction_crashes import committed_table
from tests.storage.test_log_manager_crashes import WEB, Acknowledged, Broker, values_in
from tests.storage.world import UnopenedWorld, World, batch, marker


def reopened(world: UnopenedWorld, disk: SimulatedDisk, *, clean: bool = False) -> UnopenedWorld:
    """Open the log on ``disk`` with the checkpoints of ``world``."""
    other = copy(world)
    other.disk = disk
    other.log = other.open(clean=clean)
    return other


# --- One log --------------------------------------------------------------------------------


def checkpointed_life(disk: SimulatedDisk) -> Life:
    """Three segments with two leader epochs and an aborted transaction, all of it checkpointed."""
    life = Life(disk)
    life.start()
    life.produce(4, epoch=1)
    life.append(batch(b"t", producer=9, transactional=True), epoch=2)
    life.append(marker(producer=9, aborted=True), epoch=2)
    life.produce(3, epoch=2)
    life.flush()
    life.checkpoint()
    assert life.world.log.segment_count == 3
    return life


def roll_and_flush(life: Life) -> None:
    life.append_each(2, 300, epoch=2)  # A new epoch would sync the directory as a side effect.
    life.flush()
    life.checkpoint()


def truncate_and_append(life: Life) -> None:
    life.truncate_to(3)
    life.append(batch(b"other"), epoch=3)
    life.flush()


def roll_and_delete_everything(life: Life) -> None:
    log = life.world.log
    log.roll(now_ms=0)
    life.delete_before(log.log_end_offset, remove=False)


def roll_twice_and_delete_up_to_the_first(life: Life) -> None:
    end_offset = life.world.log.log_end_offset
    life.append_each(2, 600, epoch=2)
    life.delete_before(end_offset, remove=False)


OPERATIONS: dict[str, Callable[[Life], None]] = {
    "roll and flush": roll_and_flush,
    "truncate the active segment": lambda life: life.truncate_to(22),
    "truncate closed segments": lambda life: life.truncate_to(3),
    "truncate and append": truncate_and_append,
    "start at a later offset": lambda life: life.start_at(90),
    "start at an earlier offset": lambda life: life.start_at(5),
    "delete segments": lambda life: life.delete_before(22, remove=False),
}


@pytest.mark.extended
@pytest.mark.parametrize("name", OPERATIONS)
def test_log_matches_its_history_after_any_crash(name: str) -> None:
    disk = EnumeratingDisk(seed=0)
    life = checkpointed_life(disk)

    def recover(crashed: SimulatedDisk) -> Life:
        other = copy(life)
        other.world = reopened(life.world, crashed)
        check(other)
        return other

    def after(crashed: SimulatedDisk) -> None:
        world = recover(crashed).world
        assert world.log.log_end_offset == life.world.log.log_end_offset
        world.restart()
        assert world.findings() == []

    check_every_crash(disk, lambda: OPERATIONS[name](life), during=recover, after=after)


@pytest.mark.extended
@pytest.mark.parametrize(
    "operation", [roll_and_delete_everything, roll_twice_and_delete_up_to_the_first]
)
def test_deletion_before_an_unsynced_segment_deletes_no_more_after_any_crash(operation) -> None:
    disk = EnumeratingDisk(seed=0)
    life = checkpointed_life(disk)
    end_offset = life.world.log.log_end_offset

    def recover(crashed: SimulatedDisk) -> None:
        log = reopened(life.world, crashed).log
        assert log.log_start_offset <= end_offset <= log.log_end_offset

    check_every_crash(disk, lambda: operation(life), during=recover)


@pytest.mark.parametrize("start_offset", [0, 90])
def test_log_that_recovery_begins_keeps_its_start_after_any_crash(start_offset: int) -> None:
    disk = EnumeratingDisk(seed=0)
    world = World(disk)
    world.log_start = start_offset
    world.kill()
    world.append_each(1)

    def recover(crashed: SimulatedDisk) -> None:
        assert reopened(world, crashed).log.log_start_offset == start_offset

    check_every_crash(disk, lambda: world.log.roll(now_ms=0), during=recover)


def test_flushed_segments_need_no_repair_after_a_crash() -> None:
    """Recovery trusts closed segments below the checkpoint, so a flush syncs all their files."""
    disk = EnumeratingDisk(seed=0)
    world = checkpointed_life(disk).world
    active = f"{world.segment_bases()[-1]:020d}"
    paths = [world.log.directory / name for name in world.names("")]
    expected = {
        path: disk.read(path)
        for path in paths
        if not path.name.startswith(active) or path.suffix == ".snapshot"
    }
    assert {".index", ".timeindex", ".txnindex", ".snapshot"} <= {path.suffix for path in expected}

    assert world.log.directory / "leader-epoch-checkpoint" in expected

    for files in disk.crash_states():
        assert expected.items() <= dict(files).items()


def test_closed_log_has_nothing_that_a_crash_could_lose() -> None:
    disk = EnumeratingDisk(seed=0)
    life = checkpointed_life(disk)
    life.append_each(5, 100, epoch=3)

    life.world.log.close()

    assert len(set(disk.crash_states())) == 1


def test_truncated_segments_do_not_come_back_after_any_crash() -> None:
    disk = EnumeratingDisk(seed=0)
    life = checkpointed_life(disk)

    life.truncate_to(3)

    for files in disk.crash_states():
        assert [path for path, _ in files if path.suffix == ".log"] == [life.world.file(0, ".log")]


def test_tail_that_recovery_truncated_does_not_come_back_after_a_second_crash() -> None:
    disk = EnumeratingDisk(seed=0)
    world = World(disk)
    world.append_each(2)
    world.log.flush()
    path = world.file(0, ".log")
    sound = disk.read(path)
    disk.open(path).append([b"torn"])
    disk.settle()

    world.kill()

    assert {dict(files)[path] for files in disk.crash_states()} == {sound}


# --- Compaction -----------------------------------------------------------------------------


def compactable_world(disk: SimulatedDisk) -> World:
    """Three closed segments that become one, with a tombstone and an aborted transaction."""
    config = CompactionConfig(dirty_ratio_min=0.0)
    world = World(disk, compaction=config, index_interval_bytes=1)
    segments = [
        [keyed((b"a", b"old")), keyed((b"b", b"deleted")), keyed((b"c", b"kept"))],
        [keyed((b"c", b"never"), producer=3, transactional=True), keyed((b"a", b"new"))],
        [marker(producer=3, aborted=True), keyed((b"b", None))],
    ]
    for batches in segments:
        for each in batches:
            world.append(each)
        world.log.roll(now_ms=0)
    world.append(keyed((b"d", b"active")))
    world.log.flush()
    world.checkpoint()
    return world


def test_compaction_keeps_every_value_after_any_crash() -> None:
    disk = EnumeratingDisk(seed=0)
    world = compactable_world(disk)

    def recover(crashed: SimulatedDisk) -> UnopenedWorld:
        other = reopened(world, crashed)
        assert committed_table(other) == {b"a": b"new", b"c": b"kept", b"d": b"active"}
        assert other.findings() == []
        return other

    def after(crashed: SimulatedDisk) -> None:
        assert recover(crashed).segment_bases() == [0, 7]

    check_every_crash(disk, lambda: compact(world), during=recover, after=after)


def test_swapped_segment_is_durable_before_it_is_used() -> None:
    """Later changes of names, by retention or truncation, rely on a finished swap."""
    disk = EnumeratingDisk(seed=0)
    world = compactable_world(disk)
    swapped: list[set[tuple[Path, bytes | None]]] = []

    def look() -> None:
        if world.log.segment_count == 2 and not swapped:
            swapped.extend(
                {(path, content) for path, content in files if path.name.startswith("0")}
                for files in disk.crash_states()
            )

    disk.before_sync = look
    compact(world)

    assert swapped
    assert all(files == swapped[0] for files in swapped)


# --- The data directory ---------------------------------------------------------------------


def producing_broker(disk: SimulatedDisk, count: int) -> Broker:
    broker = Broker(disk, Acknowledged())
    broker.create(WEB)
    broker.produce(WEB, count)
    return broker


def test_new_partition_and_its_first_record_survive_any_crash() -> None:
    disk = EnumeratingDisk(seed=0)

    def recover(crashed: SimulatedDisk) -> None:
        assert not Broker(crashed, Acknowledged()).manager.offline

    def after(crashed: SimulatedDisk) -> None:
        assert values_in(Broker(crashed, Acknowledged()).manager.logs[WEB]) == {0: b"web 0"}

    check_every_crash(disk, lambda: producing_broker(disk, 1), during=recover, after=after)


def test_new_partition_that_rolls_before_its_first_sync_starts_at_zero_after_any_crash() -> None:
    disk = EnumeratingDisk(seed=0)
    log = producing_broker(disk, 0).manager.logs[WEB]
    log.append([batch()], leader_epoch=LeaderEpoch(1), now_ms=0)

    def recover(crashed: SimulatedDisk) -> None:
        assert Broker(crashed, Acknowledged()).manager.logs[WEB].log_start_offset == 0

    check_every_crash(disk, lambda: log.roll(now_ms=0), during=recover)


def test_created_partition_has_its_topic_id_after_any_crash() -> None:
    disk = EnumeratingDisk(seed=0)
    Broker(disk, Acknowledged()).create(WEB)
    path = Path("/data/web-0/partition.metadata")

    assert {dict(files).get(path) for files in disk.crash_states()} == {disk.read(path)}


def check_no_gap(crashed: SimulatedDisk) -> None:
    """The log of 18 records in three segments has lost at most the first two segments."""
    manager = Broker(crashed, Acknowledged()).manager
    assert not manager.offline
    log = manager.logs[WEB]
    assert log.log_start_offset <= 16
    assert list(values_in(log)) == list(range(log.log_start_offset, 18))


@pytest.mark.extended
def test_deleting_segments_leaves_no_gap_after_any_crash() -> None:
    """No periodic checkpoint comes between the deletion and the removal of the files."""
    disk = EnumeratingDisk(seed=0)
    manager = producing_broker(disk, 18).manager
    manager.checkpoint({WEB: Offset(18)})

    def delete() -> None:
        removed = manager.logs[WEB].delete_records_before(Offset(16))
        assert len(removed.segments) == 2
        manager.retention.remove_later(removed, due_ms=0)
        for removal in manager.retention.take_due_removals(now_ms=0):
            removal.run()

    check_every_crash(disk, delete, during=check_no_gap)


@pytest.mark.extended
def test_start_that_finishes_a_deletion_leaves_no_gap_after_any_crash() -> None:
    """The first crash kept the mark of the second segment and lost that of the first."""
    disk = EnumeratingDisk(seed=0)
    producing_broker(disk, 18)
    second = Path(f"/data/web-0/{8:020d}.log")
    disk.rename(second, second.with_suffix(".log.deleted"))
    disk.settle()
    disk.crash()

    def start() -> None:
        for removal in Broker(disk, Acknowledged()).manager.retention.take_due_removals(now_ms=0):
            removal.run()
        assert not disk.exists(second.with_suffix(".log.deleted"))

    check_every_crash(disk, start, during=check_no_gap)


def test_crash_after_a_clean_start_is_not_taken_for_a_clean_stop() -> None:
    disk = EnumeratingDisk(seed=0)
    producing_broker(disk, 1).stop(5)

    def after(crashed: SimulatedDisk) -> None:
        assert not Broker(crashed, Acknowledged()).report.clean

    assert Broker(disk, Acknowledged()).report.clean
    check_every_crash(disk, lambda: None, during=after)


def test_records_kept_before_a_truncation_survive_any_crash() -> None:
    disk = EnumeratingDisk(seed=0)
    manager = producing_broker(disk, 3).manager

    kept = manager.kept.keep_end(manager.logs[WEB], Offset(1))

    path = kept.directory / f"{1:020d}.log"
    assert {dict(files).get(path) for files in disk.crash_states()} == {disk.read(path)}


def test_replaced_damaged_log_does_not_come_back_after_any_crash() -> None:
    disk = EnumeratingDisk(seed=0)
    manager = producing_broker(disk, 1).manager

    manager.replace_damaged(WEB)

    assert not any(Path("/data/web-0") in dict(files) for files in disk.crash_states())
