"""The last five batches of every idempotent producer are known after any restart."""

import pytest

from ottla.model.errors import InvalidProducerEpochError, OutOfOrderSequenceError
from ottla.model.ids import Offset
from ottla.storage.log.producer_state import decode_entries
from tests.storage.world import World, batch, marker

STOPS = ["restart", "kill", "crash"]


def world_with_batches(count: int, **settings: int) -> World:
    world = World(**settings)
    for sequence in range(count):
        world.append(batch(producer=7, sequence=sequence))
    return world


def offsets_of_retries(world: World, sequences: range) -> list[int]:
    """Send batches again; return the offsets that are answered."""
    answers = [world.append(batch(producer=7, sequence=sequence)) for sequence in sequences]
    assert all(answer.duplicate for answer in answers)
    return [answer.base_offset for answer in answers]


@pytest.mark.parametrize("stop", STOPS)
@pytest.mark.parametrize("segment_bytes", [1 << 20, 200], ids=["one segment", "many"])
def test_retries_are_answered_with_the_first_offsets(stop: str, segment_bytes: int) -> None:
    world = world_with_batches(9, segment_bytes=segment_bytes)
    world.log.flush()

    getattr(world, stop)()

    assert offsets_of_retries(world, range(4, 9)) == [4, 5, 6, 7, 8]
    with pytest.raises(OutOfOrderSequenceError):
        world.append(batch(producer=7, sequence=3))


def test_retries_are_known_after_several_clean_stops() -> None:
    world = world_with_batches(5)
    world.restart()
    world.restart()

    assert offsets_of_retries(world, range(5)) == [0, 1, 2, 3, 4]


def test_snapshot_from_before_the_deleted_segments_is_not_used():
    world = world_with_batches(1, segment_bytes=200)
    world.restart()
    for sequence in range(1, 6):
        world.append(batch(producer=7, sequence=sequence))
    world.append_each(4)
    world.log.flush()
    world.log.delete_records_before(Offset(8)).remove()
    world.checkpoint()
    for name in world.disk.list(world.log.directory):
        if name.endswith(".snapshot") and int(name.partition(".")[0]) > 1:
            world.disk.remove(world.log.directory / name)

    world.kill()

    assert not world.append(batch(producer=7, sequence=6)).duplicate


def test_retries_are_known_after_a_truncation() -> None:
    world = world_with_batches(12, segment_bytes=200)
    world.log.flush()

    world.log.truncate_to(Offset(8), now_ms=0)

    assert offsets_of_retries(world, range(3, 8)) == [3, 4, 5, 6, 7]


def test_snapshot_is_still_one_that_kafka_reads() -> None:
    world = world_with_batches(5)
    world.log.close()

    (entry,) = decode_entries(world.content(5, ".snapshot"))

    assert (entry.producer_id, entry.last_sequence, entry.last_offset) == (7, 4, 4)


def test_batches_beside_another_snapshot_are_not_trusted() -> None:
    world = world_with_batches(5)
    world.log.close()
    world.checkpoint()
    earlier = world.content(5, ".producers")
    world.log = world.open(clean=True)
    world.append(batch(producer=7, sequence=5))
    world.log.close()
    world.checkpoint()
    world.disk.replace(world.file(6, ".producers"), earlier)

    world.log = world.open(clean=True)

    assert offsets_of_retries(world, range(5, 6)) == [5]
    with pytest.raises(OutOfOrderSequenceError):
        world.append(batch(producer=7, sequence=4))


def test_logs_without_idempotent_producers_have_no_such_file() -> None:
    world = World()
    world.append_each(5)
    world.log.close()

    assert not world.disk.exists(world.file(5, ".producers"))
    assert world.findings() == []


def test_file_goes_with_its_segment() -> None:
    world = world_with_batches(12, segment_bytes=200)
    world.log.flush()
    second = world.segment_bases()[2]

    world.log.delete_records_before(Offset(second)).remove()
    world.restart()

    of_segments = [int(name[:20]) for name in world.names(".producers")]
    assert min(of_segments) >= second


def test_fenced_producer_has_no_batches_and_is_still_known() -> None:
    world = World()
    world.append(batch(b"t", producer=7, transactional=True))
    world.append(marker(producer=7, epoch=1, aborted=True))

    world.restart()

    with pytest.raises(InvalidProducerEpochError):
        world.append(batch(b"t", producer=7, sequence=1, transactional=True))
