"""What a disk has changed in a closed segment is found, though no client reads there."""

import asyncio
import logging
from concurrent.futures import Executor, Future
from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.partitions.verifier import START_DELAY_MS, Verifier
from simulation.loop import let_pass, now_ms, run_in_virtual_time
from tests.storage.world import PARTITION, World

WEEK_MS = 7 * 86_400_000


class AtOnce(Executor):
    """Does its work in the caller's thread."""

    def submit(self, work, /, *arguments, **named):
        future = Future()
        try:
            future.set_result(work(*arguments, **named))
        except Exception as error:  # noqa: BLE001 -- as an executor does
            future.set_exception(error)
        return future


class Clock:
    def now_ms(self) -> int:
        return now_ms()


def found_within(world: World, time_ms: int) -> list[int]:
    """Verify one log for some time; return the offsets at which damage was reported."""
    found: list[int] = []

    async def verify() -> None:
        partition = SimpleNamespace(
            log=world.log, damage_found=lambda error: found.append(error.damage.offset)
        )
        verifier = Verifier(
            SimpleNamespace(partitions={PARTITION: partition}),
            readers=AtOnce(),
            clock=Clock(),
            interval_ms=WEEK_MS,
            bytes_per_second=1 << 20,
        )
        running = asyncio.ensure_future(verifier.run())
        await let_pass(time_ms)
        running.cancel()

    run_in_virtual_time(verify())
    return found


def test_flipped_bit_in_a_closed_segment_is_found() -> None:
    world = World(segment_bytes=800)
    world.append_each(60)
    third = world.segment_bases()[2]
    world.disk.flip_bit(world.file(third, ".log"), 65)

    assert found_within(world, START_DELAY_MS + 60_000) == [third]


def test_bad_sector_in_a_closed_segment_is_found() -> None:
    world = World(segment_bytes=800)
    world.append_each(60)
    third = world.segment_bases()[2]
    world.disk.make_unreadable(world.file(third, ".log"), range(512, 800))

    assert found_within(world, START_DELAY_MS + 60_000) == [third]


def test_sound_log_is_read_once_in_an_interval() -> None:
    world = World(segment_bytes=800)
    world.append_each(60)
    assert found_within(world, START_DELAY_MS + 60_000) == []

    world.disk.flip_bit(world.file(0, ".log"), 65)

    assert found_within(world, START_DELAY_MS + WEEK_MS + 60_000) == [0, 0]


def test_what_is_still_written_to_is_left_alone() -> None:
    world = World()
    world.append_each(10)
    world.disk.flip_bit(world.file(0, ".log"), 65)

    assert found_within(world, START_DELAY_MS + 60_000) == []


def test_round_over_a_sound_log_ends_and_is_logged_once_per_interval(caplog) -> None:
    caplog.set_level(logging.INFO, logger="ottla")
    world = World(segment_bytes=800)
    world.append_each(60)

    found_within(world, START_DELAY_MS + 120_000)

    assert caplog.messages == ["broker.logs_verified"]


@pytest.mark.parametrize("damaged", [0, 1])
def test_log_of_a_round_counts_the_damaged_partitions(caplog, damaged):
    caplog.set_level(logging.INFO, logger="ottla")
    world = World(segment_bytes=800)
    world.append_each(60)
    if damaged:
        world.disk.flip_bit(world.file(0, ".log"), 65)

    found_within(world, START_DELAY_MS + 60_000)

    fields = caplog.records[-1].ottla_fields
    assert (fields["partitions"], fields["damaged"]) == (1, damaged)
    assert 0 <= fields["took_ms"] < 60_000
