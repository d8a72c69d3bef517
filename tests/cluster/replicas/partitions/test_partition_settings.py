"""What a topic sets is what its partitions work with."""

import pytest

from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.common.record.batch import TimestampType
from ottla.common.record.compression import Codec
from ottla.model.limits import BATCH_BYTES_MAX


def settings(broker: dict[str, str] | None = None, **topic: str) -> PartitionSettings:
    return PartitionSettings.of(
        {key.replace("_", "."): value for key, value in topic.items()},
        broker_configs=broker or {},
        producer_id_expiration_ms=5,
    )


def test_topic_outranks_the_broker_which_outranks_the_default() -> None:
    broker = {"log.retention.ms": "7", "log.segment.bytes": "2000000"}

    resolved = settings(broker, retention_ms="9").log

    assert (resolved.retention_ms, resolved.segment_bytes) == (9, 2_000_000)
    assert resolved.index_interval_bytes == 4096
    assert resolved.producer_id_expiration_ms == 5


def test_topic_without_a_cleanup_policy_keeps_everything() -> None:
    resolved = settings(cleanup_policy="", retention_ms="1", retention_bytes="1").log

    assert (resolved.retention_ms, resolved.retention_bytes) == (-1, -1)


def test_larger_batches_than_requests_can_carry_are_not_promised_by_what_is_stored() -> None:
    assert settings(max_message_bytes="2000000000").rules.max_message_bytes == BATCH_BYTES_MAX


@pytest.mark.parametrize(
    ("text", "codec"),
    [("producer", None), ("uncompressed", Codec.NONE), ("gzip", Codec.GZIP), ("zstd", Codec.ZSTD)],
)
def test_compression_type_names_the_codec_to_store(text: str, codec: Codec | None) -> None:
    assert settings(compression_type=text).codec is codec


def test_rules_for_batches_and_the_log_agree() -> None:
    resolved = settings(message_timestamp_type="LogAppendTime", message_timestamp_after_max_ms="3")

    assert resolved.rules.timestamp_type is TimestampType.LOG_APPEND_TIME
    assert resolved.log.timestamp_type is TimestampType.LOG_APPEND_TIME
    assert resolved.rules.timestamp_after_max_ms == resolved.log.timestamp_after_max_ms == 3
    assert resolved.rules.segment_bytes == resolved.log.segment_bytes


STORE = {"archive.location": "/archive"}


@pytest.mark.parametrize(
    ("local", "total", "kept"),
    [(5, 9, 5), (9, 5, 5), (-2, 9, 9), (-1, 9, 9), (5, -1, 5), (-2, -1, -1)],
)
def test_log_of_an_archived_topic_has_the_smaller_retention(local, total, kept):
    resolved = settings(
        STORE, remote_storage_enable="true", local_retention_ms=str(local), retention_ms=str(total)
    )

    assert (resolved.log.retention_ms, resolved.archive.retention_ms) == (kept, total)


@pytest.mark.parametrize(
    ("broker", "topic"),
    [
        ({}, {}),
        (STORE, {"remote_storage_enable": "false"}),
        (STORE, {"remote_log_copy_disable": "true"}),
        (STORE, {"cleanup_policy": "compact,delete"}),
        (STORE, {"cleanup_policy": "compact", "restore_incomplete": "true"}),
    ],
)
def test_local_retention_has_no_effect_without_uploads(broker, topic):
    resolved = settings(
        broker, **{"remote_storage_enable": "true", "local_retention_ms": "1", **topic}
    )

    assert not resolved.archive.is_copying
    assert resolved.log.retention_ms != 1


def test_defaults_of_one_broker_do_not_delete_an_archive():
    assert not settings({"log.remote.delete.on.disable": "true"}).archive.is_discarded
