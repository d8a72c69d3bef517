"""Which partition a record goes to.

Records with a key follow their topic's hash (:mod:`ottla.common.record.key_hash`), so those with
the same key share a partition as long as the number of partitions does not change. The partitioners
here override that hash.

Records without a key stick to one partition until its batch is full, then move on
(KIP-480): spreading them one by one would fill many small batches slowly instead of few
large ones quickly.
"""

import random
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from ottla.common.record.key_hash import crc32_partition, partition_for_key
from ottla.model.contract import CRC32, MURMUR2

Partitioner = Callable[[bytes | None, Sequence[int], Sequence[int]], int]
"""``partitioner(key, all_partitions, available_partitions) -> partition``, as in kafka-python and
aiokafka. Called for every record that names no partition; must return a member of
``all_partitions``. ``available_partitions`` are those that have a leader at the moment."""


def crc32_partitioner(
    key: bytes | None, all_partitions: Sequence[int], available_partitions: Sequence[int]
) -> int:
    """Choose a partition like librdkafka's default partitioner, ``consistent_random``.

    A key maps to its CRC-32 modulo the number of partitions. A record with an empty key or none
    goes to a random partition, preferably one with a leader.
    """
    if not key:
        return random.choice(available_partitions or all_partitions)  # noqa: S311
    return all_partitions[crc32_partition(key, len(all_partitions))]


def murmur2_partitioner(
    key: bytes | None, all_partitions: Sequence[int], available_partitions: Sequence[int]
) -> int:
    """Choose a key's partition like the Java client, and a random one without a key."""
    if key is None:
        return random.choice(available_partitions or all_partitions)  # noqa: S311
    return all_partitions[partition_for_key(key, len(all_partitions))]


PARTITIONERS: Final[Mapping[str, Partitioner]] = {
    MURMUR2: murmur2_partitioner,
    CRC32: crc32_partitioner,
}
"""By the name of their hash."""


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
