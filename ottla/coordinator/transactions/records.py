"""Converts the records of transactional ids to and from Kafka's format.

:mod:`ottla.common.wire.transaction_records` has the formats.
"""

from itertools import groupby
from typing import Final

from ottla.common.wire.group_records import read_record_value, write_record_key, write_record_value
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.transaction_records import (
    TransactionLogKey,
    TransactionLogValue,
    TransactionPartitions,
)
from ottla.coordinator.effects import GroupRecord
from ottla.coordinator.transactions.metadata import TransactionMetadata
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity, TransactionState

_STATES: Final = (
    TransactionState.EMPTY,
    TransactionState.ONGOING,
    TransactionState.PREPARE_COMMIT,
    TransactionState.PREPARE_ABORT,
    TransactionState.COMPLETE_COMMIT,
    TransactionState.COMPLETE_ABORT,
)
"""By the number that Kafka writes. It never writes those of ids that are being forgotten."""
_NUMBERS: Final = {state: number for number, state in enumerate(_STATES)}

_FIRST_VERSION: Final = 1
_VERSION_THAT_RAISES: Final = 2
"""Of transactions, as the feature ``transaction.version`` counts them."""


def transaction_record(transactional_id: str, metadata: TransactionMetadata) -> GroupRecord:
    """Return the record with the whole state of an id."""
    value = TransactionLogValue(
        producer_id=metadata.producer.producer_id,
        previous_producer_id=metadata.previous_id,
        next_producer_id=metadata.next_id,
        producer_epoch=metadata.producer.epoch,
        transaction_timeout_ms=metadata.timeout_ms,
        transaction_status=_NUMBERS[metadata.state],
        transaction_partitions=None
        if metadata.state is TransactionState.EMPTY
        else [
            TransactionPartitions(topic=topic, partition_ids=[one.partition for one in partitions])
            for topic, partitions in groupby(sorted(metadata.partitions), lambda one: one.topic)
        ],
        transaction_last_update_timestamp_ms=metadata.updated_at_ms,
        transaction_start_timestamp_ms=metadata.started_at_ms,
        client_transaction_version=_VERSION_THAT_RAISES
        if metadata.raised_epoch
        else _FIRST_VERSION,
    )
    return GroupRecord(_key(transactional_id), write_record_value(value))


def transaction_tombstone(transactional_id: str) -> GroupRecord:
    """Return the record that forgets an id."""
    return GroupRecord(_key(transactional_id), None)


def read_transaction(content: bytes) -> TransactionMetadata:
    """Read the value of a record. Raises :exc:`~ottla.common.wire.malformed.MalformedError`."""
    value = read_record_value(TransactionLogValue, content)
    if not 0 <= value.transaction_status < len(_STATES):
        raise MalformedError(f"{value.transaction_status} is not a valid transaction state")
    return TransactionMetadata(
        producer=ProducerIdentity(
            ProducerId(value.producer_id), ProducerEpoch(value.producer_epoch)
        ),
        previous_id=ProducerId(value.previous_producer_id),
        next_id=ProducerId(value.next_producer_id),
        timeout_ms=value.transaction_timeout_ms,
        state=_STATES[value.transaction_status],
        partitions=frozenset(
            TopicPartition(one.topic, partition)
            for one in value.transaction_partitions or ()
            for partition in one.partition_ids
        ),
        started_at_ms=value.transaction_start_timestamp_ms,
        updated_at_ms=value.transaction_last_update_timestamp_ms,
        raised_epoch=value.client_transaction_version >= _VERSION_THAT_RAISES,
    )


def _key(transactional_id: str) -> bytes:
    return write_record_key(TransactionLogKey(transactional_id=transactional_id))
