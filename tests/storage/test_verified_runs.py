"""Runs of small batches are verified together, with the same result as one by one."""

from itertools import accumulate
from random import Random

import pytest

from ottla.common.record.batch import SoundBatches, restamped, sound_prefix
from ottla.storage.segment.verified_runs import RUNS_MAX, VerifiedRuns
from tests.storage.world import EVERYTHING, World, batch
from tests.support.seeds import seeds

COUNT = 600


def stored(random):
    kinds, new_epoch_at = [batch(bytes(size)) for size in (1, 9, 30)], random.randrange(COUNT)
    return [
        b"".join(restamped(random.choice(kinds), base_offset=n, leader_epoch=n >= new_epoch_at))
        for n in range(COUNT)
    ]


@pytest.mark.parametrize("seed", seeds(50, quick=3))
def test_result_equals_that_of_single_checks_after_damage_and_rewriting(seed):
    random, runs = Random(seed), VerifiedRuns()
    for _ in range(2):  # The second content finds the runs of the first.
        batches = stored(random)
        whole, positions = b"".join(batches), [0, *accumulate(map(len, batches))]
        for _ in range(60):
            offset = random.randrange(COUNT)
            content = bytearray(whole[positions[offset] :][: random.randrange(1, len(whole))])
            if random.random() < 0.4:
                content[random.randrange(len(content))] ^= 1 << random.randrange(8)
            bounds = {"base_offset": offset, "end_offset": offset + random.randrange(COUNT)}

            found, _ = runs.sound_prefix(content, positions[offset], checks_max=COUNT, **bounds)

            assert found == sound_prefix(content, batches_max=COUNT, **bounds)


def read_briefly(world):
    return world.log.read(0, max_bytes=EVERYTHING, end_offset=COUNT, brief=True).next_offset


def test_batches_that_were_written_together_need_no_single_checks():
    world = World()
    world.log.keep_tail()
    for count in (20, 30, 550):
        world.append(*[batch()] * count)
        world.log.write_behind()

    assert read_briefly(world) == COUNT


def test_batches_need_single_checks_only_at_their_first_read():
    world = World()
    world.append(*[batch()] * COUNT)

    assert read_briefly(world) < read_briefly(world) == COUNT


@pytest.mark.extended
def test_oldest_runs_of_the_process_are_forgotten():
    old, new, content = VerifiedRuns(), VerifiedRuns(), b"".join(stored(Random(0))[:100])

    def sound_count(checks_max):
        bounds = {"base_offset": 0, "end_offset": 100, "checks_max": checks_max}
        return old.sound_prefix(content, 0, **bounds)[0].count

    assert sound_count(100) == sound_count(1) == 100
    for position in range(RUNS_MAX):
        new.note(b"x", position, 0, SoundBatches(1, 100, 100))

    assert sound_count(1) == 1
