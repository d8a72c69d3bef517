"""How a publisher's name and request number are stored in the header of a batch.

The name becomes a producer id in a range that the controller never issues, so any broker derives
the same id without asking. The number fills the 46 bits of epoch and base sequence. A partition
gets only some of a publisher's requests, so leaders accept gaps for these ids. A request that needs
several batches in one partition gives each the same number, and the next producer id.
"""

from hashlib import blake2b
from typing import Final

from ottla.model.limits import SEQUENCE_MAX

PUBLISHER_ID_MIN: Final = 1 << 62
"""Producer ids from here on belong to publishers. Clients may not send batches with them."""

NUMBER_MAX: Final = 2**46 - 1
"""The highest request number. It is enough for milliseconds since 1970."""

_SEQUENCE_BITS: Final = SEQUENCE_MAX.bit_length()


def publisher_id(principal: str, name: str) -> int:
    """Return the producer id of a name; each principal has its own names."""
    digest = blake2b(f"{len(principal)}:{principal}{name}".encode(), digest_size=8).digest()
    return PUBLISHER_ID_MIN | int.from_bytes(digest) % PUBLISHER_ID_MIN


def id_of_piece(producer_id: int, piece: int) -> int:
    """Return the producer id of a request's first (0), second or later batch in one partition."""
    return PUBLISHER_ID_MIN | (producer_id + piece) % PUBLISHER_ID_MIN


def epoch_and_sequence(number: int) -> tuple[int, int]:
    """Return the header fields that hold a request number."""
    assert 0 <= number <= NUMBER_MAX, number
    return number >> _SEQUENCE_BITS, number & SEQUENCE_MAX


def number_of(epoch: int, base_sequence: int) -> int:
    """Return the request number that header fields hold."""
    return epoch << _SEQUENCE_BITS | base_sequence
