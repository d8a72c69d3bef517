"""The settings of transactions: their rows for the table, and their typed values.

Names, meanings and defaults are Kafka's.
"""

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import Number
from ottla.common.config.deletion import Deletes
from ottla.common.config.topic_settings import INT32_MAX
from ottla.model.limits import MIB, PARTITIONS_PER_TOPIC_MAX, REPLICATION_FACTOR_MAX

TRANSACTION_ROWS: Final = (
    BrokerSetting(
        key="transaction.max.timeout.ms",
        section=Section.TRANSACTIONS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="900000",
        documentation="Maximum `transaction.timeout.ms` that a producer may request. A transaction "
        "that is open for longer than its timeout is aborted; until then, it blocks "
        "read_committed consumers.",
    ),
    BrokerSetting(
        key="transactional.id.expiration.ms",
        section=Section.TRANSACTIONS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="604800000",
        deletes=Deletes(least_with=str(INT32_MAX)),
        documentation="How long an unused transactional id is kept before it expires.",
    ),
    BrokerSetting(
        key="transaction.state.log.num.partitions",
        section=Section.TRANSACTIONS,
        kind=Number(minimum=1, maximum=PARTITIONS_PER_TOPIC_MAX, unit="partitions"),
        default="50",
        documentation="Number of partitions of `__transaction_state`, the topic that stores "
        "transactional ids; their leaders are the transaction coordinators. Applies when the first "
        "transactional producer creates the topic, and cannot be changed afterwards.",
    ),
    BrokerSetting(
        key="transaction.state.log.replication.factor",
        section=Section.TRANSACTIONS,
        kind=Number(minimum=1, maximum=REPLICATION_FACTOR_MAX, unit="replicas"),
        default="3",
        documentation="Replication factor of `__transaction_state` and `__scheduled_records`. A "
        "cluster with fewer brokers adds the other replicas as brokers join.",
    ),
    BrokerSetting(
        key="transaction.state.log.min.isr",
        section=Section.TRANSACTIONS,
        kind=Number(minimum=1, maximum=REPLICATION_FACTOR_MAX, unit="replicas"),
        default="2",
        documentation="`min.insync.replicas` of `__transaction_state` and `__scheduled_records`. "
        "If the cluster is too small to give such a topic all its replicas, the topic gets a "
        "lower value, so that it still accepts writes while one replica is down. As the topic "
        "gains replicas, its value rises again, up to the brokers' `min.insync.replicas`.",
    ),
    BrokerSetting(
        key="transaction.state.log.segment.bytes",
        section=Section.TRANSACTIONS,
        kind=Number(minimum=MIB, maximum=INT32_MAX, unit="bytes"),
        default="104857600",
        documentation="Segment size of the topic `__transaction_state`.",
    ),
)


def _default(key: str) -> int:
    return next(int(row.default) for row in TRANSACTION_ROWS if row.key == key)


class TransactionSettings(Struct, frozen=True, kw_only=True):
    """The settings of the transaction coordinator's state machine."""

    timeout_max_ms: int = _default("transaction.max.timeout.ms")
    id_expiration_ms: int = _default("transactional.id.expiration.ms")


class TransactionsConfig(Struct, frozen=True, kw_only=True):
    """The settings of the coordinator and of its topic, ``__transaction_state``."""

    coordinator: TransactionSettings
    topic_partitions: int
    topic_replication_factor: int
    topic_min_isr: int
    topic_segment_bytes: int


def transactions_config(number: Callable[[str], int]) -> TransactionsConfig:
    """Return the values; ``number`` is that of a key."""
    return TransactionsConfig(
        coordinator=TransactionSettings(
            timeout_max_ms=number("transaction.max.timeout.ms"),
            id_expiration_ms=number("transactional.id.expiration.ms"),
        ),
        topic_partitions=number("transaction.state.log.num.partitions"),
        topic_replication_factor=number("transaction.state.log.replication.factor"),
        topic_min_isr=number("transaction.state.log.min.isr"),
        topic_segment_bytes=number("transaction.state.log.segment.bytes"),
    )
