"""The positions that segments cache are bounded for the whole process."""

from weakref import ref

from ottla.storage.segment.segment import GROWN_POSITIONS_MAX, KnownPositions


def with_positions(count):
    positions = KnownPositions()
    for offset in range(count):
        positions.note(offset, 10 * offset)
    return positions


def known(positions):
    return [offset for offset in range(100) if positions.find(offset) == 10 * offset]


def test_segment_keeps_only_its_latest_positions_once_many_others_have_grown():
    positions = with_positions(100)
    assert len(known(positions)) == 100

    for _ in range(GROWN_POSITIONS_MAX):
        with_positions(5)

    assert known(positions) == [98, 99]


def test_positions_of_a_deleted_segment_are_freed():
    positions = ref(with_positions(100))

    assert positions() is None
