"""Builds erasures as the controller records them, and batches with several keys."""

from ottla.common.erasing.digests import digests_of
from ottla.common.record.builder import BatchBuilder
from ottla.model.erasures import SALT_BYTES, Erasure, PartitionReach, TopicReach
from tests.support.batches import TIMESTAMP_MS


def erasure_of(erasure_id, topic, keys=(), *, end_offset, start_offset=0, leader_epoch=0, **fields):
    """Return an erasure of the same offsets in each partition of a topic's image."""
    partitions = tuple(
        PartitionReach(
            partition=number,
            leader_epoch=max(leader_epoch, each.leader_epoch),
            start_offset=start_offset,
            end_offset=end_offset,
        )
        for number, each in enumerate(topic.partitions)
    )
    reach = TopicReach(topic_id=topic.topic_id, name=topic.name, partitions=partitions)
    salt = bytes(SALT_BYTES) if keys else b""
    digests = digests_of(keys, salt)
    return Erasure(erasure_id=erasure_id, topics=(reach,), salt=salt, key_digests=digests, **fields)


def keyed(*records):
    """Return an uncompressed batch of keys and values."""
    builder = BatchBuilder()
    for key, value in records:
        builder.append(key=key, value=value, timestamp_ms=TIMESTAMP_MS)
    return bytes(builder.build())
