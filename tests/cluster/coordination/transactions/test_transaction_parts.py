"""What an operator sets for transactions reaches their coordinator."""

from pathlib import Path

import pytest

from ottla.cluster.coordination.coordinator.coordinator_topic import CoordinatorTopicConfig
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.config.brokers.transaction_settings import TransactionSettings


def settings(**values: str) -> TransactionSettings:
    by_key = {key.replace("_", "."): value for key, value in values.items()}
    return broker_config(by_key, default_log_dir=Path("/data")).transactions.coordinator


def test_the_defaults_are_those_of_the_coordinator() -> None:
    assert settings() == TransactionSettings()


def test_what_is_set_reaches_it() -> None:
    changed = settings(transaction_max_timeout_ms="5", transactional_id_expiration_ms="6")

    assert changed == TransactionSettings(timeout_max_ms=5, id_expiration_ms=6)


@pytest.mark.parametrize(("replicas", "min_isr"), [(3, "2"), (2, "1"), (1, "1")])
def test_topic_with_fewer_replicas_than_wanted_can_miss_one(replicas: int, min_isr: str) -> None:
    config = CoordinatorTopicConfig(
        partitions=1, replication_factor=3, segment_bytes=1 << 20, min_isr=2
    )

    assert config.configs(replicas)["min.insync.replicas"] == min_isr
