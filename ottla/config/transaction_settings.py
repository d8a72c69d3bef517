"""The settings of transactions: their rows for the table, and their typed values.

Names, meanings and defaults are Kafka's.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from ottla.config.group_settings import GroupRow
from ottla.config.topic_settings import INT32_MAX
from ottla.config.values import Number
from ottla.model.limits import MIB, PARTITIONS_PER_TOPIC_MAX, REPLICATION_FACTOR_MAX

TRANSACTION_ROWS: Final = (
    GroupRow(
        "transaction.max.timeout.ms",
        Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        "900000",
        "The longest `transaction.timeout.ms` that a producer may ask for. A transaction that is "
        "open for longer than its timeout is aborted; until then, readers of committed records "
        "wait for it.",
    ),
    GroupRow(
        "transactional.id.expiration.ms",
        Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        "604800000",
        "How long an unused transactional id is remembered.",
    ),
    GroupRow(
        "transaction.state.log.num.partitions",
        Number(minimum=1, maximum=PARTITIONS_PER_TOPIC_MAX, unit="partitions"),
        "50",
        "Partitions of the topic `__transaction_state`, in which transactional ids are kept; their "
        "leaders share the ids. Counts when the first transactional producer makes the topic, and "
        "cannot be changed afterwards.",
    ),
    GroupRow(
        "transaction.state.log.replication.factor",
        Number(minimum=1, maximum=REPLICATION_FACTOR_MAX, unit="replicas"),
        "3",
        "Replicas of the topic `__transaction_state`, if there are so many brokers when the first "
        "transactional producer makes it; else as many as there are.",
    ),
    GroupRow(
        "transaction.state.log.min.isr",
        Number(minimum=1, maximum=REPLICATION_FACTOR_MAX, unit="replicas"),
        "2",
        "`min.insync.replicas` of the topic `__transaction_state`. If it has fewer replicas than "
        "it should, one of them can be missing.",
    ),
    GroupRow(
        "transaction.state.log.segment.bytes",
        Number(minimum=MIB, maximum=INT32_MAX, unit="bytes"),
        "104857600",
        "Size of the segments of the topic `__transaction_state`.",
    ),
)


class TransactionsConfig(Struct, frozen=True, kw_only=True):
    """The same as values. Times are milliseconds."""

    timeout_max_ms: int
    id_expiration_ms: int
    topic_partitions: int
    topic_replication_factor: int
    topic_min_isr: int
    topic_segment_bytes: int


def transactions_config(number: Callable[[str], int]) -> TransactionsConfig:
    """Return the values; ``number`` is that of a key."""
    return TransactionsConfig(
        timeout_max_ms=number("transaction.max.timeout.ms"),
        id_expiration_ms=number("transactional.id.expiration.ms"),
        topic_partitions=number("transaction.state.log.num.partitions"),
        topic_replication_factor=number("transaction.state.log.replication.factor"),
        topic_min_isr=number("transaction.state.log.min.isr"),
        topic_segment_bytes=number("transaction.state.log.segment.bytes"),
    )
