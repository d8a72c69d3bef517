"""What is open and what was aborted is known after restarts, crashes, truncation and retention."""

import random
from typing import NamedTuple

import pytest

from ottla.model.ids import Offset
from tests.storage.test_producers_across_leaders import Replicas
from tests.storage.world import NOW_MS, World, batch, marker
from tests.support.seeds import seeds


class Entry(NamedTuple):
    """A record or marker of a transaction, or a plain record; one at each offset."""

    producer: int | None = None
    aborts: bool | None = None
    """``None``: a record."""


class Expected:
    """The same log as a list."""

    def __init__(self) -> None:
        self.entries: list[Entry] = []

    def transactions(self) -> tuple[dict[int, int], list[tuple[int, int, int]]]:
        """Return where those begin that are open, and producer, begin and end of aborted ones."""
        open_: dict[int, int] = {}
        aborted: list[tuple[int, int, int]] = []
        for offset, (producer, aborts) in enumerate(self.entries):
            if producer is None:
                continue
            if aborts is None:
                open_.setdefault(producer, offset)
            elif (first := open_.pop(producer, None)) is not None and aborts:
                aborted.append((producer, first, offset))
        return open_, sorted(aborted, key=lambda each: each[1])


def check(world: World, expected: Expected) -> None:
    log = world.log
    open_, aborted = expected.transactions()
    end, start = log.log_end_offset, log.log_start_offset
    assert end == len(expected.entries)
    assert log.last_stable_offset(end) == max(min(open_.values(), default=end), start)
    found = log.aborted_transactions(start_offset=start, end_offset=end)
    assert [each[:3] for each in found] == [each for each in aborted if each[2] >= start]
    for producer in range(4):
        assert log.producer_states.is_in_transaction(producer, 0) == (producer in open_)


def write(world: World, expected: Expected, rng: random.Random, sequences: dict[int, int]) -> None:
    """Append something that a coordinator and its producers may."""
    producer = rng.randrange(4)
    open_, _ = expected.transactions()
    if rng.random() < 0.2:
        world.append(batch())
        expected.entries.append(Entry())
    elif producer in open_ and rng.random() < 0.4:
        aborts = rng.random() < 0.6
        world.append(marker(producer=producer, aborted=aborts))
        expected.entries.append(Entry(producer, aborts))
    else:
        sequence = sequences.get(producer, 0)
        world.append(batch(producer=producer, sequence=sequence, transactional=True))
        sequences[producer] = sequence + 1
        expected.entries.append(Entry(producer))


def disturb(world: World, expected: Expected, rng: random.Random) -> bool:
    """Do to the log what may happen to it; return whether producers have to begin again."""
    match rng.randrange(6):
        case 0:
            world.restart()
        case 1:
            world.kill()
        case 2:
            world.log.flush()
            world.crash()
        case 3:
            world.log.roll(now_ms=NOW_MS)
        case 4:
            world.log.delete_records_before(
                Offset(rng.randint(world.log.log_start_offset, world.log.log_end_offset))
            )
            world.checkpoint()
        case _:
            offset = rng.randint(world.log.log_start_offset, world.log.log_end_offset)
            world.log.truncate_to(Offset(offset), now_ms=NOW_MS)
            world.checkpoint()
            del expected.entries[offset:]
            return True
    return False


@pytest.mark.parametrize("seed", seeds(25, quick=8))
def test_log_knows_its_transactions_whatever_happens_to_it(seed: int) -> None:
    rng = random.Random(seed)
    world, expected = World(), Expected()
    sequences: dict[int, int] = {}
    for _ in range(120):
        if rng.random() < 0.15:
            if disturb(world, expected, rng):
                sequences = {
                    entry.producer_id: entry.last_sequence + 1
                    for entry in world.log.producer_states.entries()
                }
        else:
            write(world, expected, rng, sequences)
        check(world, expected)


@pytest.mark.parametrize("seed", seeds(10, quick=3))
def test_follower_knows_the_transactions_of_its_leader(seed: int) -> None:
    rng = random.Random(seed)
    replicas, expected = Replicas(), Expected()
    sequences: dict[int, int] = {}
    for _ in range(60):
        write(replicas.first, expected, rng, sequences)
        if rng.random() < 0.3:
            replicas.replicate()
            check(replicas.second, expected)
