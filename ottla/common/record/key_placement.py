"""Which records a topic with ``key.index=true`` accepts: those that a read by key would find."""

from ottla.common.record.key_hash import partition_for_key
from ottla.model.errors import InvalidRecordError
from ottla.model.keys import KEY_BYTES_MAX


def key_rejection(
    key: bytes | None, partition: int | None, partition_count: int
) -> InvalidRecordError | None:
    """Return why a record may not be written; ``partition`` is ``None`` if the key chooses it."""
    if key is None:
        return InvalidRecordError(
            "the record has no key, but the topic has key.index=true; give every record a key"
        )
    if len(key) > KEY_BYTES_MAX:
        return InvalidRecordError(
            f"the key has {len(key)} bytes, but a topic with key.index=true allows "
            f"{KEY_BYTES_MAX}; use a shorter key, such as a hash of this one"
        )
    if partition is None or partition_count == 1:
        return None
    if (expected := partition_for_key(key, partition_count)) == partition:
        return None
    return InvalidRecordError(
        f"the key belongs in partition {expected}, not {partition}, because a topic with "
        "key.index=true places keys by murmur2; do not specify a partition, and set "
        "partitioner=murmur2_random in librdkafka and confluent-kafka"
    )
