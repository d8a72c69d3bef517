"""Recognizes a topic's hash, and the form of its keys, from a sample of its records."""

from collections import Counter
from collections.abc import Collection, Iterable
from typing import Final
from zlib import crc32

from ottla.common.record.key_hash import murmur2
from ottla.model.contract import CRC32, MURMUR2, OTHER_HASH

PARTITIONS_SAMPLED_MAX: Final = 8
RECORDS_SAMPLED: Final = 20
"""Of each partition."""

KEY_BYTES_SAMPLED_MAX: Final = 1_024
"""Longer keys are ignored, which bounds the time to hash a sample."""

EXPLAINED_SHARE_MIN: Final = 0.9
"""A few keys of another writer do not hide the topic's hash."""

EARLIER_COUNTS_MAX: Final = 32
KEYS_FOR_EARLIER_COUNT_MIN: Final = 12
"""Fewer keys would fit one of the earlier partition counts by chance."""


def hash_of(placed: Iterable[tuple[bytes, int]], count: int, *, is_compacted: bool) -> str | None:
    """Return the hash that put keys into their partitions; ``None`` if there are no keys.

    If both fit, it is murmur2. So it is if neither fits, unless the topic is compacted: there, a
    tombstone in the wrong partition would delete nothing.
    """
    # librdkafka puts an empty key into any partition.
    sample = {(key, number) for key, number in placed if 0 < len(key) <= KEY_BYTES_SAMPLED_MAX}
    if not sample:
        return None
    hashed = {
        MURMUR2: [(murmur2(key) & 0x7FFFFFFF, number) for key, number in sample],
        CRC32: [(crc32(key), number) for key, number in sample],
    }
    counts = [count]
    if not is_compacted and len(sample) >= KEYS_FOR_EARLIER_COUNT_MIN:
        lowest = max(2, 1 + max(number for _, number in sample))
        counts += range(lowest, count)[:EARLIER_COUNTS_MAX]  # Partitions may have been added.
    for each in counts:
        shares = {name: _explained_share(hashes, each) for name, hashes in hashed.items()}
        if shares[best := max(shares, key=shares.__getitem__)] >= EXPLAINED_SHARE_MIN:
            return best
    if is_compacted:
        return OTHER_HASH
    is_mostly_crc32 = _explained_share(hashed[CRC32], count) > max(
        0.5, _explained_share(hashed[MURMUR2], count)
    )
    return CRC32 if is_mostly_crc32 else MURMUR2


def form_of(forms: Iterable[int]) -> int | None:
    """Return the schema id that most keys have; ``None`` if there are no keys."""
    return next((form for form, _ in Counter(forms).most_common(1)), None)


def _explained_share(hashes: Collection[tuple[int, int]], count: int) -> float:
    return sum(hashed % count == number for hashed, number in hashes) / len(hashes)
