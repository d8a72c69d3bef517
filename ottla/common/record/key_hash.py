"""The partition of a key, by each hash that a topic can have. Clients and brokers share this."""

from collections.abc import Callable
from functools import lru_cache, partial
from struct import Struct
from zlib import crc32

from ottla.model.contract import CRC32, OTHER_HASH
from ottla.model.errors import InvalidRecordError

type Placement = Callable[[bytes, int], int]
"""Returns the partition of a key, given the number of partitions."""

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
    if partition_count == 1:
        return 0
    hashed = _murmur2_remembered(key) if len(key) <= KEY_BYTES_REMEMBERED_MAX else murmur2(key)
    return (hashed & 0x7FFFFFFF) % partition_count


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
