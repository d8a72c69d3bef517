"""A transaction whose markers are being written keeps its outcome, and delays the next one."""

import pytest

from ottla.coordinator.transactions.requests import AbortOpenTransaction, VerifyPartitions
from ottla.model.errors import ConcurrentTransactionsError, InvalidTransactionStateError
from tests.coordinator.transactions.coordinator import WEB, Coordinator


def prepare(coordinator, transactional_id="payments", **how):
    producer = coordinator.init(transactional_id)
    coordinator.add(producer, transactional_id=transactional_id)
    return coordinator.end(producer, transactional_id=transactional_id, **how)


def test_prepared_transactions_are_returned_oldest_first():
    coordinator = Coordinator()
    for transactional_id in "bca":
        prepare(coordinator, transactional_id)

    assert [each.transactional_id for each in coordinator.prepared().transactions] == list("bca")


def test_no_partition_is_verified_while_markers_are_written():
    coordinator = Coordinator()
    producer = prepare(coordinator)

    with pytest.raises(ConcurrentTransactionsError):
        coordinator.submit(
            VerifyPartitions(transactional_id="payments", producer=producer, partitions=(WEB,))
        )


def test_next_transaction_cannot_end_while_markers_are_written():
    coordinator = Coordinator()
    following = prepare(coordinator, raise_epoch=True)

    with pytest.raises(ConcurrentTransactionsError):
        coordinator.end(following, commit=False, raise_epoch=True)


def test_operator_who_aborts_an_aborting_transaction_changes_nothing():
    coordinator = Coordinator()
    prepare(coordinator, commit=False)
    log = list(coordinator.log)

    coordinator.submit(AbortOpenTransaction(transactional_id="payments"))

    assert coordinator.log == log


def test_operator_cannot_abort_a_committing_transaction():
    coordinator = Coordinator()
    prepare(coordinator, commit=True)

    with pytest.raises(InvalidTransactionStateError):
        coordinator.submit(AbortOpenTransaction(transactional_id="payments"))


def test_record_of_an_unknown_kind_is_skipped_on_load():
    coordinator = Coordinator()
    prepare(coordinator)
    coordinator.log.append((b"\x7f\x7fkey of a later version", b"value"))

    coordinator.fail_over()

    assert len(coordinator.prepared().transactions) == 1


def test_id_does_not_expire_while_markers_are_written():
    coordinator = Coordinator()
    prepare(coordinator)

    coordinator.wait(2 * coordinator.settings.id_expiration_ms)

    assert len(coordinator.prepared().transactions) == 1
