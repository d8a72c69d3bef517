"""A piece for a repair has exactly the stable, archived records of its offsets."""

from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.archive.local_pieces import local_piece
from ottla.common.record.reader import iterate_records
from ottla.common.record.rewriting import gap
from ottla.model.archive_repair import Piece
from ottla.storage.chunks.batches import batches_in
from ottla.storage.chunks.names import MISSING
from ottla.storage.chunks.pieces import PIECE_BYTES_MAX, piece_bytes_for, piece_of
from tests.storage.stored_chunks import batches, named

BATCH_BYTES = len(batches(0))


@pytest.mark.parametrize(
    ("bytes_max", "end", "offsets"),
    [(0, 2, [1]), (BATCH_BYTES, 2, [1]), (BATCH_BYTES + 1, 4, [1, 3]), (9_999, 6, [1, 3, 4])],
)
def test_piece_ends_with_its_offsets_or_the_batch_that_reaches_the_limit(bytes_max, end, offsets):
    log = [*batches_in(batches(0, 1)), gap(2, 3, leader_epoch=0), *batches_in(batches(3, 4, 6))]

    assert piece_of(log, range(1, 6), bytes_max) == Piece(range(1, end), batches(*offsets))


def test_records_before_the_piece_are_removed_from_its_first_batch():
    piece = piece_of(batches_in(batches(0, records=3)), range(1, 3), 1)

    assert [each.offset for each in iterate_records(*batches_in(piece.batches))] == [1, 2]


def test_placeholder_is_replaced_in_smaller_pieces_than_a_chunk():
    assert piece_bytes_for(named(0)) == 2 * piece_bytes_for(f"0{MISSING}") == PIECE_BYTES_MAX


class Replica:
    """Is also its log and its archive. A read returns one batch."""

    start_offset = log_start_offset = 0
    end_offset = high_watermark = stable_offset = 9

    def __init__(self, **offsets):
        self.log = self.archive = self
        self.reads = {n: SimpleNamespace(records=batches(n), next_offset=n + 1) for n in range(9)}
        vars(self).update(offsets)

    def last_stable_offset(self, high_watermark):
        return min(high_watermark, self.stable_offset)

    def aborted_transactions(self, **_):
        return []

    def read(self, offset, **_):
        return self.reads[offset]


@pytest.mark.parametrize(
    ("state", "offsets"),
    [
        ({}, range(2, 6)),
        ({"start_offset": 3, "end_offset": 5}, range(3, 5)),
        ({"log_start_offset": 3, "stable_offset": 4}, range(3, 4)),
        ({"high_watermark": 2}, None),
        ({"archive": None}, None),
    ],
)
async def test_replica_supplies_only_offsets_that_are_stable_archived_and_on_disk(state, offsets):
    piece = await local_piece(Replica(**state), range(2, 6), 9_999, None)

    assert piece == (offsets and Piece(offsets, batches(*offsets)))


@pytest.mark.parametrize("read", [None, SimpleNamespace(records=b"", next_offset=3)])
async def test_replica_that_lacks_a_batch_supplies_nothing(read):
    replica = Replica()
    replica.reads[3] = read

    assert await local_piece(replica, range(2, 6), 9_999, None) is None
