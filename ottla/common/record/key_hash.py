"""The partition of a key, by each hash that a topic can have. Clients and brokers share this."""

from collections.abc import Callable
from functools import partial
from typing import Final
from zlib import crc32

from librt.strings import read_i32_le
from mypy_extensions import i64

from ottla.model.contract import CRC32, OTHER_HASH
from ottla.model.errors import InvalidRecordError

type Placement = Callable[[bytes, int], int]
"""Returns the partition of a key, given the number of partitions."""

_SEED: Final = 0x9747B28C
_MULTIPLIER: Final = 0x5BD1E995
_MASK: Final = 0xFFFFFFFF


def murmur2(data: bytes) -> int:
    """Return the 32-bit MurmurHash2 of ``data``, unsigned, with the seed the Java client uses.

    Source: Austin Appleby's MurmurHash2 (public domain), as fixed for Kafka's keys by its Java
    client's default partitioner.
    """
    length: i64 = len(data)
    h = _SEED ^ length
    at: i64 = 0
    while at + 4 <= length:
        word: i64 = int(read_i32_le(data, at))
        k = (word * _MULTIPLIER) & _MASK
        h = ((h * _MULTIPLIER) ^ ((k ^ (k >> 24)) * _MULTIPLIER)) & _MASK
        at += 4
    if at < length:
        rest: i64 = int.from_bytes(data[at:], "little")
        h = ((h ^ rest) * _MULTIPLIER) & _MASK
    h = ((h ^ (h >> 13)) * _MULTIPLIER) & _MASK
    return h ^ (h >> 15)


def partition_for_key(key: bytes, partition_count: int) -> int:
    """Return the partition that the Java client's default partitioner gives ``key``."""
    return (murmur2(key) & 0x7FFFFFFF) % partition_count


def crc32_partition(key: bytes, partition_count: int) -> int:
    """Return the partition that librdkafka's default partitioner gives a key that is not empty."""
    return crc32(key) % partition_count


def placement_for(topic: str, key_hash: str | None) -> Placement:
    """Return the placement for the hash of a contract; it may raise :exc:`InvalidRecordError`."""
    if key_hash == OTHER_HASH:
        return partial(_reject, topic)
    return crc32_partition if key_hash == CRC32 else partition_for_key


def _reject(topic: str, _key: bytes, _partition_count: int) -> int:
    raise InvalidRecordError(
        f"the keys in the compacted topic {topic} follow neither murmur2 nor crc32, so a record "
        "might not replace or delete its key's earlier value; specify its partition or a "
        "partitioner, or set the topic's key.hash"
    )
