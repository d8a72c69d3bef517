"""Transactional ids are written as Kafka writes them, and read from any of its versions."""

import struct

import pytest

from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.transaction_records import read_transaction_key
from ottla.coordinator.transactions.metadata import TransactionMetadata
from ottla.coordinator.transactions.records import read_transaction, transaction_record
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity, TransactionState

COMMITTING = TransactionMetadata(
    producer=ProducerIdentity(ProducerId(7), ProducerEpoch(3)),
    previous_id=ProducerId(7),
    timeout_ms=60_000,
    state=TransactionState.PREPARE_COMMIT,
    partitions=frozenset({TopicPartition("web", 2), TopicPartition("web", 5)}),
    started_at_ms=1_000,
    updated_at_ms=2_000,
    raised_epoch=True,
)


def test_record_has_the_layout_of_kafka() -> None:
    record = transaction_record("payments", COMMITTING)

    assert record.key == struct.pack(">hh8s", 0, 8, b"payments")
    assert record.value == (
        struct.pack(">hqhib", 1, 7, 3, 60_000, 2)
        # One topic, its name, two partitions, no tagged fields.
        + b"\x02"
        + b"\x04web"
        + struct.pack(">bii", 3, 2, 5)
        + b"\x00"
        + struct.pack(">qq", 2_000, 1_000)
        # Two tagged fields: the previous producer id, and the version of the client.
        + struct.pack(">bbbqbbh", 2, 0, 8, 7, 2, 2, 2)
    )


def test_record_says_all_that_another_coordinator_needs() -> None:
    record = transaction_record("payments", COMMITTING)

    assert record.value is not None
    assert read_transaction_key(record.key) == "payments"
    assert read_transaction(record.value) == COMMITTING


def test_record_of_a_cluster_without_versions_of_transactions_is_read() -> None:
    empty = struct.pack(">hqhibiqq", 0, 7, 3, 60_000, 0, -1, 2_000, -1)

    metadata = read_transaction(empty)

    assert metadata.state is TransactionState.EMPTY
    assert metadata.producer == (7, 3)
    assert not metadata.raised_epoch


def test_unknown_state_is_malformed() -> None:
    with pytest.raises(MalformedError, match="9 is not"):
        read_transaction(struct.pack(">hqhibiqq", 0, 7, 3, 60_000, 9, -1, 2_000, -1))


def test_key_of_something_else_is_passed_over() -> None:
    assert read_transaction_key(struct.pack(">h", 1)) is None
    with pytest.raises(MalformedError):
        read_transaction_key(b"\x00")
