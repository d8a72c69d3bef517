"""Whatever operation of the disk a power failure meets, a log in compaction keeps its contents."""

from contextlib import suppress
from random import Random

import pytest

from ottla.common.record.reader import iterate_records
from ottla.model.ids import Offset
from ottla.storage.log_config import CompactionConfig
from simulation.machines.disk import SimulatedCrash, SimulatedDisk
from tests.storage.compacting import compact, keyed
from tests.storage.world import NOW_MS, World, batches_in, marker
from tests.support.seeds import seeds

CONFIG = CompactionConfig(dirty_ratio_min=0.0, delete_retention_ms=0)


def written_world(seed: int) -> World:
    """A log of several segments with transactions, all durable, of which a part is checkpointed."""
    random = Random(seed)
    world = World(SimulatedDisk(seed), segment_bytes=700, compaction=CONFIG)
    for number in range(30):
        epoch = 1 + number // 8
        pairs = [(b"%d" % random.randrange(9), random.randbytes(random.randrange(40)))]
        if number % 7 == 3:
            never = keyed((b"1", b"never"), producer=3, sequence=number // 7, transactional=True)
            world.append(never, epoch=epoch)
            world.append(marker(producer=3, aborted=True), epoch=epoch)
        world.append(keyed(*pairs, (b"%d" % number, None)), epoch=epoch)
        if number == 12:
            world.log.flush()
            compact(world)
            world.checkpoint()
    world.log.flush()
    return world


def check(world: World, expected: dict[bytes | None, bytes], end_offset: int) -> None:
    assert committed_table(world) == expected
    assert world.log.log_end_offset == end_offset
    assert world.findings() == []
    assert [name for name in world.names("") if name.endswith((".swap", ".cleaned"))] == []


def committed_table(world: World) -> dict[bytes | None, bytes]:
    """What a reader of committed records sees."""
    log = world.log
    found = log.aborted_transactions(start_offset=Offset(0), end_offset=log.log_end_offset)
    aborted = {(each.producer_id, each.first_offset) for each in found}
    table: dict[bytes | None, bytes] = {}
    for batch in batches_in(log):
        header = batch.header
        if header.is_control or (header.producer_id, header.base_offset) in aborted:
            continue
        for record in iterate_records(batch):
            table.pop(record.key, None)
            if record.value is not None:
                table[record.key] = record.value
    assert b"never" not in table.values()
    return table


def operations_of_compaction() -> int:
    world = written_world(0)
    before = world.disk.operations
    assert compact(world)
    return world.disk.operations - before


OPERATIONS = operations_of_compaction()


@pytest.mark.parametrize("seed", seeds(2, quick=1))
@pytest.mark.slow
def test_log_says_the_same_after_a_crash_at_any_operation_of_a_compaction(seed: int) -> None:
    for number in range(1, OPERATIONS + 1):
        world = written_world(seed)
        expected, end_offset = committed_table(world), world.log.log_end_offset
        disk = world.disk
        disk.crash_at_operation = disk.operations + number
        with suppress(SimulatedCrash):
            compact(world)
        try:
            world.crash()
            check(world, expected, end_offset)
            compact(world, now_ms=NOW_MS + 1)
            check(world, expected, end_offset)
            world.restart()
            check(world, expected, end_offset)
        except AssertionError as error:
            raise AssertionError(f"seed {seed}, crash at operation {number}") from error


@pytest.mark.extended
@pytest.mark.parametrize(
    ("seed", "step"), [(0, 5), *(pytest.param(seed, 2, marks=pytest.mark.slow) for seed in (0, 1))]
)
def test_log_says_the_same_after_a_crash_while_a_swap_is_finished(seed: int, step: int) -> None:
    random = Random(seed)
    for number in range(1 + seed % 2, OPERATIONS + 1, step):
        world = written_world(seed)
        expected, end_offset = committed_table(world), world.log.log_end_offset
        disk = world.disk
        disk.crash_at_operation = disk.operations + number
        with suppress(SimulatedCrash):
            compact(world)
        disk.crash()
        disk.crash_at_operation = disk.operations + random.randint(1, 12)
        with suppress(SimulatedCrash):
            world.log = world.open(clean=False)
        try:
            world.crash()
            check(world, expected, end_offset)
        except AssertionError as error:
            raise AssertionError(f"seed {seed}, crash at operation {number}") from error
