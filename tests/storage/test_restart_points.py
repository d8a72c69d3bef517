"""Recovery from a restart point reads less than a whole scan, and never finds anything else."""

import random

import pytest

from ottla.model.limits import RESTART_POINT_BYTES
from ottla.storage.log.restart_point import FILE_NAME
from ottla.storage.segment.damage import DamagedLogError
from simulation.machines.disk import SimulatedDisk
from tests.storage.world import DIRECTORY, NOW_MS, World, batch, marker, values_in
from tests.support.seeds import seeds

PRODUCERS = (7, 8)


def restart_point(world):
    world.log.begin_restart_point()()
    world.log.flush()
    world.checkpoint()


def with_point(**settings):
    world = World(**settings)
    world.append_each(50, size=100)
    restart_point(world)
    return world


def replace_content(world, path, change):
    world.disk.replace(path, change(world.disk.read(path)))


def flipped(position):
    return lambda old: old[:position] + bytes([old[position] ^ 1]) + old[position + 1 :]


def test_only_what_follows_the_point_is_scanned():
    world = with_point()
    before = world.log.size_bytes
    world.append_each(3)

    world.kill()

    assert world.log.recovery.bytes_scanned == world.log.size_bytes - before
    assert [offset for offset, _ in values_in(world.log)] == list(range(53))


def test_point_serves_a_second_start_too():
    world = with_point()
    world.kill()

    world.kill()

    assert (world.log.recovery.bytes_scanned, world.log.bytes_since_restart_point) == (0, 0)


def test_clean_stop_leaves_a_point_for_a_crash_after_the_next_start():
    world = World()
    world.append_each(5, size=RESTART_POINT_BYTES // 4)
    world.restart()

    world.kill()

    assert world.log.recovery.bytes_scanned == 0


def test_later_point_takes_the_place_of_the_earlier_and_of_its_snapshot():
    world = with_point()
    world.append_each(50, size=100)
    restart_point(world)

    world.kill()

    assert world.log.recovery.bytes_scanned == 0
    assert world.names(".snapshot") == [world.file(100, ".snapshot").name]


def test_point_beyond_the_recovery_point_does_not_count():
    world = with_point()
    world.recovery_point = 49

    world.kill()

    assert world.log.recovery.bytes_scanned == world.log.size_bytes


def test_point_does_not_count_for_other_records_at_the_same_offsets():
    world = with_point()
    kept = {name: world.disk.read(DIRECTORY / name) for name in world.names(".snapshot")}
    world.log.truncate_to(49, now_ms=NOW_MS).remove()
    world.append_each(1, size=100, epoch=2)
    world.log.flush()
    world.checkpoint()
    for name, content in kept.items():
        world.disk.replace(DIRECTORY / name, content)

    world.kill()

    assert world.log.recovery.bytes_scanned == world.log.size_bytes


def test_point_of_a_log_that_was_cut_before_it_was_finished_is_not_written():
    world = World()
    world.append_each(50, size=100)
    finish = world.log.begin_restart_point()
    world.log.truncate_to(40, now_ms=NOW_MS).remove()
    world.append_each(10, size=100)
    world.log.begin_restart_point()

    finish()

    assert world.names(FILE_NAME) == []


@pytest.mark.parametrize("name", [".index", ".timeindex", ".snapshot", FILE_NAME])
@pytest.mark.parametrize("change", [flipped(9), lambda old: old[:-1], lambda _: b"", None])
def test_wrong_or_missing_file_means_a_whole_scan(name, change):
    world = with_point()
    world.log.abandon()
    (path,) = (DIRECTORY / each for each in world.names(name))
    if change is None:
        world.disk.remove(path)
    else:
        replace_content(world, path, change)

    world.log = world.open(clean=False)

    assert world.log.recovery.bytes_scanned == world.log.size_bytes
    assert len(values_in(world.log)) == 50


def test_log_that_ends_before_the_point_is_damaged():
    world = with_point()
    world.log.abandon()
    replace_content(world, world.file(0, ".log"), lambda old: old[:-1])

    with pytest.raises(DamagedLogError):
        world.open(clean=False)


def test_damage_long_before_the_point_is_found_by_the_reader():
    world = with_point()
    world.log.abandon()
    replace_content(world, world.file(0, ".log"), flipped(100))
    world.log = world.open(clean=False)

    with pytest.raises(DamagedLogError):
        values_in(world.log)


def work(world, draw, *, epoch):
    """Append plain batches and those of transactions, with timestamps in any order."""
    for _ in range(draw.randint(1, 30)):
        producer = draw.choice(PRODUCERS)
        known = {each.producer_id: each for each in world.log.producer_states.entries()}
        at_ms = NOW_MS + draw.randint(0, 10_000)
        if draw.random() < 0.2:
            world.append(marker(producer=producer, aborted=draw.random() < 0.5), epoch=epoch)
        elif draw.random() < 0.5:
            world.append(batch(draw.randbytes(draw.randint(0, 300)), at_ms=at_ms), epoch=epoch)
        else:
            sequence = known[producer].last_sequence + 1 if producer in known else 0
            sent = batch(at_ms=at_ms, producer=producer, sequence=sequence, transactional=True)
            world.append(sent, epoch=epoch)


def known_of(world):
    log = world.log
    end = log.log_end_offset
    return (
        values_in(log),
        world.epochs(),
        [(each.producer_id, each.last_sequence) for each in log.producer_states.entries()],
        sorted(each[:-1] for each in log.producer_states.earlier_batches()),
        log.last_stable_offset(end),
        log.aborted_transactions(start_offset=0, end_offset=end),
        [log.offset_for_timestamp(NOW_MS + ms, end_offset=end) for ms in range(0, 11_000, 500)],
        log.record_with_max_timestamp(end_offset=end),
    )


@pytest.mark.parametrize("seed", seeds(60, quick=15))
def test_what_is_recovered_is_what_a_whole_scan_finds(seed):
    draw = random.Random(seed)
    world = World(SimulatedDisk(seed=seed), segment_bytes=draw.choice((6_000, 1 << 20)))
    for epoch in range(1, 6):
        work(world, draw, epoch=2 * epoch)
        restart_point(world)
        if draw.random() < 0.3:
            world.log.truncate_to(draw.randint(0, world.log.log_end_offset), now_ms=NOW_MS).remove()
        work(world, draw, epoch=2 * epoch + 1)
        if draw.random() < 0.5:
            world.log.begin_restart_point()  # writes indexes beyond the note, and is not finished
        draw.choice((world.kill, world.kill, world.crash, world.restart))()
    recovered = known_of(world)

    world.log.abandon()
    for name in world.names(FILE_NAME):
        world.disk.remove(DIRECTORY / name)
    world.recovery_point = 0
    world.log = world.open(clean=False)

    assert recovered == known_of(world)
