"""Which partition a record goes to.

Records with a key go where the Java client sends them: murmur2 of the key's bytes, the sign bit
cleared, modulo the number of partitions. Records with the same key therefore share a partition as
long as the number of partitions does not change. librdkafka and the clients built on it hash with
CRC-32 by default; :func:`crc32_partitioner` does the same, for topics that they write too.

Records without a key stick to one partition until its batch is full, then move on
(KIP-480): spreading them one by one would fill many small batches slowly instead of few
large ones quickly.
"""

from __future__ import annotations

import random
import zlib
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from struct import Struct

Partitioner = Callable[[bytes | None, Sequence[int], Sequence[int]], int]
"""``partitioner(key, all_partitions, available_partitions) -> partition``, as in kafka-python and
aiokafka. Called for every record that names no partition; must return a member of
``all_partitions``. ``available_partitions`` are those that have a leader at the moment."""

KEYS_REMEMBERED = 16_384
"""Hashes kept: keys repeat, and a lookup costs a tenth of hashing 16 bytes in Python. At most
some megabytes for keys of ordinary length; longer keys are hashed each time."""

KEY_BYTES_REMEMBERED_MAX = 256

_SEED = 0x9747B28C
_MULTIPLIER = 0x5BD1E995
_MASK = 0xFFFFFFFF


@lru_cache(maxsize=KEY_BYTES_REMEMBERED_MAX)
def _words(count: int) -> Struct:
    """Return the format of so many 32-bit words; looking it up is cheaper than spelling it."""
    return Struct(f"<{count}I")


def murmur2(data: bytes) -> int:
    """Return the 32-bit MurmurHash2 of ``data``, unsigned, with the seed the Java client uses.

    Source: Austin Appleby's MurmurHash2 (public domain), as fixed for Kafka's keys by its Java
    client's default partitioner.
    """
    length = len(data)
    words = length >> 2
    h = _SEED ^ length
    for word in _words(words).unpack_from(data):
        k = (word * _MULTIPLIER) & _MASK
        h = ((h * _MULTIPLIER) ^ ((k ^ (k >> 24)) * _MULTIPLIER)) & _MASK
    if length & 3:
        h = ((h ^ int.from_bytes(data[words << 2 :], "little")) * _MULTIPLIER) & _MASK
    h = ((h ^ (h >> 13)) * _MULTIPLIER) & _MASK
    return h ^ (h >> 15)


_murmur2_remembered = lru_cache(maxsize=KEYS_REMEMBERED)(murmur2)


def partition_for_key(key: bytes, partition_count: int) -> int:
    """Return the partition that the Java client's default partitioner gives ``key``."""
    hashed = _murmur2_remembered(key) if len(key) <= KEY_BYTES_REMEMBERED_MAX else murmur2(key)
    return (hashed & 0x7FFFFFFF) % partition_count


def crc32_partitioner(
    key: bytes | None, all_partitions: Sequence[int], available_partitions: Sequence[int]
) -> int:
    """Choose a partition like librdkafka's default partitioner, ``consistent_random``.

    A key maps to its CRC-32 modulo the number of partitions. A record with an empty key or none
    goes to a random partition, preferably one with a leader.
    """
    if not key:
        return random.choice(available_partitions or all_partitions)  # noqa: S311
    return all_partitions[zlib.crc32(key) % len(all_partitions)]


def partitioner_of(sample: Mapping[bytes, int], partitions: int) -> str | None:
    """Return the partitioner that puts every key into its partition, preferring murmur2."""
    if all(partition_for_key(key, partitions) == found for key, found in sample.items()):
        return "murmur2"
    numbers = range(partitions)
    if all(crc32_partitioner(key, numbers, numbers) == found for key, found in sample.items()):
        return "crc32"
    return None


def next_sticky_partition(
    previous: int,
    available: Sequence[int],
    all_partitions: Sequence[int],
    random_source: random.Random,
) -> int:
    """Choose where keyless records go next: any partition with a leader but the present one.

    If none has a leader, any of ``all_partitions``: its records wait until there is one.
    """
    candidates = available or all_partitions
    if len(candidates) == 1:
        return candidates[0]
    # One draw among all but the last; the last stands in for the one not wanted.
    chosen = candidates[random_source.randrange(len(candidates) - 1)]
    return candidates[-1] if chosen == previous else chosen
