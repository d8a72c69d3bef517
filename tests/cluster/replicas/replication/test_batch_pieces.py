"""What is sent in pieces arrives as it was."""

import pytest

from ottla.cluster.replicas.partitions.follower import ReceivedPieces
from ottla.cluster.replicas.replication.send_progress import PiecesToSend
from ottla.model.errors import CorruptMessageError
from ottla.model.limits import BATCH_BYTES_MAX
from ottla.storage.segment.reader import LogRead

CONTENT = bytes(range(256))


@pytest.mark.parametrize("size_bytes", [1, 100, 255, 256, 1000])
def test_pieces_of_any_size_make_the_whole(size_bytes: int) -> None:
    sending = PiecesToSend(LogRead(records=CONTENT, base_offset=5, next_offset=9))
    receiving = ReceivedPieces()
    arrived = []

    while sending.rest_bytes:
        piece = bytes(sending.take(size_bytes).records)
        arrived.append(receiving.add(piece, generation=1, rest_bytes=sending.rest_bytes))

    assert arrived[-1] == CONTENT
    assert not any(arrived[:-1])


def test_pieces_of_an_earlier_generation_are_void() -> None:
    receiving = ReceivedPieces()
    receiving.add(b"old", generation=1, rest_bytes=3)

    assert receiving.add(b"whole", generation=2, rest_bytes=0) == b"whole"


@pytest.mark.parametrize("rest_bytes", [-1, BATCH_BYTES_MAX])
def test_batch_that_cannot_be_is_refused_at_its_first_piece(rest_bytes: int) -> None:
    with pytest.raises(CorruptMessageError):
        ReceivedPieces().add(b"piece", generation=1, rest_bytes=rest_bytes)
