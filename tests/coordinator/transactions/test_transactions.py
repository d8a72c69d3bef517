"""A transaction ends once, one way, and all partitions that took part get its markers."""

import pytest

from ottla.common.config.brokers.transaction_settings import TransactionSettings
from ottla.coordinator.effects import Token
from ottla.coordinator.transactions.decisions import TRANSACTION_PARTITIONS_MAX
from ottla.coordinator.transactions.metadata import TransactionMetadata
from ottla.coordinator.transactions.records import transaction_record
from ottla.coordinator.transactions.requests import (
    AbortOpenTransaction,
    PreparedTransactions,
    VerifyPartitions,
)
from ottla.coordinator.transactions.shard import TRANSACTION_GRACE_MS
from ottla.model.errors import (
    ConcurrentTransactionsError,
    InvalidProducerIdMappingError,
    InvalidRequestError,
    InvalidTransactionStateError,
    InvalidTransactionTimeoutError,
    OttlaError,
    PolicyViolationError,
    ProducerFencedError,
    TransactionAbortableError,
    TransactionalIdNotFoundError,
)
from ottla.model.ids import ProducerEpoch, ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity, TransactionState
from tests.coordinator.transactions.coordinator import MINUTE_MS, PAY, WEB, Coordinator

BOTH_VERSIONS = pytest.mark.parametrize("raise_epoch", [False, True], ids=["first", "second"])


@pytest.fixture
def coordinator() -> Coordinator:
    return Coordinator()


@BOTH_VERSIONS
@pytest.mark.parametrize("commit", [True, False])
def test_markers_go_to_all_partitions_that_took_part(
    coordinator: Coordinator, *, commit: bool, raise_epoch: bool
) -> None:
    producer = coordinator.init()
    coordinator.add(producer, WEB)
    coordinator.add(producer, PAY)

    coordinator.end(producer, commit=commit, raise_epoch=raise_epoch)

    prepared = coordinator.prepared()
    assert prepared is not None
    (transaction,) = prepared.transactions
    assert transaction.partitions == {WEB, PAY}
    assert transaction.commit is commit
    assert transaction.epoch_is_raised is raise_epoch
    assert transaction.producer.epoch == producer.epoch + raise_epoch


def test_refusal_that_ends_a_producer_waits_for_the_log(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.init()  # by its successor
    written = coordinator.log[-1]

    with pytest.raises(ProducerFencedError):
        coordinator.add(producer)

    assert len(coordinator.log) == 3
    assert coordinator.log[-1] == written


def test_next_transaction_waits_for_the_markers_of_the_last(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer)
    coordinator.end(producer)

    with pytest.raises(ConcurrentTransactionsError):
        coordinator.add(producer)
    coordinator.complete_all()

    coordinator.add(producer)
    assert coordinator.state() is TransactionState.ONGOING


@BOTH_VERSIONS
@pytest.mark.parametrize("complete", [True, False])
@pytest.mark.parametrize("fail_over", [True, False])
def test_repeated_end_has_the_same_answer(
    coordinator: Coordinator, *, raise_epoch: bool, complete: bool, fail_over: bool
) -> None:
    producer = coordinator.init()
    coordinator.add(producer)
    following = coordinator.end(producer, raise_epoch=raise_epoch)
    if complete:
        coordinator.complete_all()
    if fail_over:
        coordinator.fail_over()

    assert coordinator.end(producer, raise_epoch=raise_epoch) == following
    with pytest.raises(InvalidTransactionStateError, match="cannot be aborted"):
        coordinator.end(producer, commit=False, raise_epoch=raise_epoch)


def test_second_version_gives_every_transaction_an_epoch(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer)
    following = coordinator.end(producer, raise_epoch=True)
    coordinator.complete_all()

    assert following == (producer.producer_id, producer.epoch + 1)
    with pytest.raises(ProducerFencedError):
        coordinator.add(producer)
    coordinator.add(following)


def test_second_version_can_abort_what_no_partition_knows(coordinator: Coordinator) -> None:
    producer = coordinator.init()

    following = coordinator.end(producer, commit=False, raise_epoch=True)

    assert coordinator.prepared() is None
    assert coordinator.state() is TransactionState.COMPLETE_ABORT
    with pytest.raises(InvalidTransactionStateError):
        coordinator.end(following, commit=True, raise_epoch=True)


def test_first_version_cannot_end_what_has_not_begun(coordinator: Coordinator) -> None:
    producer = coordinator.init()

    with pytest.raises(InvalidTransactionStateError, match="no partition was added"):
        coordinator.end(producer, commit=False)


# --- Producers ---


def test_new_producer_fences_the_one_before(coordinator: Coordinator) -> None:
    old = coordinator.init()
    new = coordinator.init()

    assert new == (old.producer_id, old.epoch + 1)
    for request in (coordinator.add, coordinator.end):
        with pytest.raises(ProducerFencedError, match="another producer took over"):
            request(old)
    with pytest.raises(ProducerFencedError):
        coordinator.init(current=old)


def test_new_producer_waits_until_what_was_left_open_is_aborted(coordinator: Coordinator) -> None:
    old = coordinator.init()
    coordinator.add(old)

    for _ in range(2):
        with pytest.raises(ConcurrentTransactionsError):
            coordinator.init()
    prepared = coordinator.prepared()
    assert prepared is not None
    assert [one.commit for one in prepared.transactions] == [False]
    assert prepared.transactions[0].producer.epoch > old.epoch
    coordinator.complete_all()

    assert coordinator.init().epoch > prepared.transactions[0].producer.epoch


@BOTH_VERSIONS
def test_fenced_producer_cannot_end_what_was_aborted_for_it(
    coordinator: Coordinator, *, raise_epoch: bool
) -> None:
    old = coordinator.init()
    coordinator.add(old)
    with pytest.raises(ConcurrentTransactionsError):
        coordinator.init()
    coordinator.complete_all()

    for commit in (True, False):
        with pytest.raises(ProducerFencedError):
            coordinator.end(old, commit=commit, raise_epoch=raise_epoch)


def test_producer_goes_on_in_another_epoch(coordinator: Coordinator) -> None:
    first = coordinator.init()

    second = coordinator.init(current=first)

    assert second == (first.producer_id, first.epoch + 1)
    # The answer may have been lost.
    assert coordinator.init(current=first) == second
    with pytest.raises(ProducerFencedError):
        coordinator.add(first)


def test_producer_aborts_its_own_transaction_by_starting_again(coordinator: Coordinator) -> None:
    first = coordinator.init()
    coordinator.add(first)

    with pytest.raises(ConcurrentTransactionsError):
        coordinator.init(current=first)
    coordinator.complete_all()

    coordinator.add(coordinator.init(current=first))


def last_epoch(coordinator: Coordinator) -> ProducerIdentity:
    """Return a producer that has used up the epochs of its id."""
    producer_id, _ = coordinator.init()
    before_last = ProducerIdentity(producer_id, ProducerEpoch(2**15 - 3))
    metadata = TransactionMetadata(producer=before_last, timeout_ms=MINUTE_MS, updated_at_ms=0)
    record = transaction_record("payments", metadata)
    coordinator.log.append((record.key, record.value))
    coordinator.fail_over()
    return coordinator.init(current=before_last)


def test_used_up_epochs_give_another_producer_id(coordinator: Coordinator) -> None:
    last = last_epoch(coordinator)

    following = coordinator.init(current=last)

    assert following.producer_id != last.producer_id
    assert following.epoch == 0
    assert coordinator.init(current=last) == following
    with pytest.raises(InvalidProducerIdMappingError):
        coordinator.add(last)


@pytest.mark.parametrize("is_used_up", [True, False])
def test_retry_with_the_right_epoch_and_another_producer_id_is_fenced(coordinator, is_used_up):
    current = last_epoch(coordinator) if is_used_up else coordinator.init()
    coordinator.init(current=current)

    with pytest.raises(ProducerFencedError):
        coordinator.init(current=current._replace(producer_id=77))


def test_previous_producer_id_is_fenced_at_an_epoch_of_its_successor(coordinator):
    last = last_epoch(coordinator)
    following = coordinator.init(current=last)
    coordinator.init(current=following)

    with pytest.raises(ProducerFencedError):
        coordinator.init(current=last._replace(epoch=following.epoch))


@pytest.mark.parametrize("fail_over", [True, False])
def test_used_up_epochs_do_not_keep_a_transaction_from_ending(
    coordinator: Coordinator, *, fail_over: bool
) -> None:
    last = last_epoch(coordinator)
    coordinator.add(last)

    following = coordinator.end(last, raise_epoch=True)
    if fail_over:
        coordinator.fail_over()

    with pytest.raises(ConcurrentTransactionsError):
        coordinator.add(following)
    assert coordinator.end(last, raise_epoch=True) == following
    coordinator.complete_all()
    assert coordinator.end(last, raise_epoch=True) == following
    assert following.producer_id != last.producer_id
    coordinator.add(following)


def test_producer_with_the_last_epoch_can_be_fenced(coordinator: Coordinator) -> None:
    last = last_epoch(coordinator)
    coordinator.add(last)

    with pytest.raises(ConcurrentTransactionsError):
        coordinator.init()
    with pytest.raises(ProducerFencedError):
        coordinator.end(last)
    coordinator.complete_all()

    assert coordinator.init().producer_id != last.producer_id


# --- Time ---


def test_transaction_that_is_open_for_too_long_is_aborted(coordinator: Coordinator) -> None:
    producer = coordinator.init(timeout_ms=MINUTE_MS)
    coordinator.add(producer)
    coordinator.wait(MINUTE_MS - 1)
    assert coordinator.state() is TransactionState.ONGOING

    coordinator.wait(1)

    assert coordinator.state() is TransactionState.PREPARE_ABORT
    with pytest.raises(ProducerFencedError, match="open for longer than 60000 ms"):
        coordinator.end(producer)


def timed_out(coordinator, epoch):
    """Return a producer at ``epoch`` whose transaction the coordinator has aborted."""
    producer = ProducerIdentity(ProducerId(7), ProducerEpoch(epoch))
    known = TransactionMetadata(
        producer=producer, timeout_ms=MINUTE_MS, updated_at_ms=coordinator.now_ms
    )
    record = transaction_record("payments", known)
    coordinator.log.append((record.key, record.value))
    coordinator.fail_over()
    coordinator.add(producer)
    coordinator.wait(MINUTE_MS)
    return producer


def abort(coordinator, producer):
    return coordinator.end(producer, commit=False, raise_epoch=True)


def init_again(coordinator, producer):
    return coordinator.init(current=producer)


BOTH_RECOVERIES = pytest.mark.parametrize("recover", [abort, init_again])


@BOTH_RECOVERIES
@pytest.mark.parametrize("epoch", [0, 2**15 - 2], ids=["first epoch", "last epoch"])
@pytest.mark.parametrize("fails_over", [False, True], ids=["same coordinator", "next coordinator"])
def test_producer_continues_after_a_timeout(coordinator, recover, epoch, fails_over):
    producer = timed_out(coordinator, epoch)
    coordinator.complete_all()
    if fails_over:
        coordinator.fail_over()

    following = recover(coordinator, producer)

    assert following != producer
    assert recover(coordinator, producer) == following, "a lost response is repeated"
    coordinator.add(following)
    coordinator.end(following, raise_epoch=True)
    assert coordinator.state() is TransactionState.PREPARE_COMMIT


@BOTH_RECOVERIES
def test_producer_gets_no_fresh_id_while_the_markers_of_the_old_are_written(coordinator, recover):
    producer = timed_out(coordinator, 2**15 - 2)

    with pytest.raises(ConcurrentTransactionsError):
        recover(coordinator, producer)


@BOTH_RECOVERIES
def test_producer_that_timed_out_stays_fenced_by_a_successor(coordinator, recover):
    producer = timed_out(coordinator, 0)
    coordinator.complete_all()
    coordinator.init()

    with pytest.raises(ProducerFencedError):
        recover(coordinator, producer)


def test_commit_after_a_timeout_tells_the_producer_to_abort(coordinator):
    producer = timed_out(coordinator, 0)

    with pytest.raises(TransactionAbortableError, match="open for longer than 60000 ms"):
        coordinator.end(producer, raise_epoch=True)


def test_epoch_that_is_for_markers_only_is_no_producers(coordinator):
    producer = timed_out(coordinator, 2**15 - 2)
    coordinator.complete_all()

    with pytest.raises(ProducerFencedError):
        abort(coordinator, producer._replace(epoch=2**15 - 1))


def test_new_coordinator_gives_a_late_transaction_a_moment(coordinator: Coordinator) -> None:
    producer = coordinator.init(timeout_ms=MINUTE_MS)
    coordinator.add(producer)
    coordinator.now_ms += 2 * MINUTE_MS
    coordinator.fail_over()

    coordinator.wait(TRANSACTION_GRACE_MS - 1)
    assert coordinator.state() is TransactionState.ONGOING
    coordinator.wait(1)
    assert coordinator.state() is TransactionState.PREPARE_ABORT


def test_new_coordinator_aborts_in_time_though_its_clock_is_behind(
    coordinator: Coordinator,
) -> None:
    producer = coordinator.init(timeout_ms=MINUTE_MS)
    coordinator.add(producer)
    coordinator.now_ms -= 20 * MINUTE_MS
    coordinator.fail_over()

    coordinator.wait(MINUTE_MS)

    assert coordinator.state() is TransactionState.PREPARE_ABORT


def test_unused_id_is_forgotten_and_an_open_one_is_not() -> None:
    coordinator = Coordinator(TransactionSettings(id_expiration_ms=MINUTE_MS))
    coordinator.init("unused")
    open_one = coordinator.init("used", timeout_ms=5 * MINUTE_MS)
    coordinator.add(open_one, transactional_id="used")

    coordinator.wait(MINUTE_MS)

    with pytest.raises(TransactionalIdNotFoundError):
        coordinator.state("unused")
    coordinator.fail_over()
    with pytest.raises(TransactionalIdNotFoundError):
        coordinator.state("unused")
    assert coordinator.state("used") is TransactionState.ONGOING


def test_operator_aborts_what_is_open(coordinator: Coordinator) -> None:
    abortion = AbortOpenTransaction(transactional_id="payments")
    with pytest.raises(TransactionalIdNotFoundError):
        coordinator.submit(abortion)
    producer = coordinator.init()
    with pytest.raises(InvalidTransactionStateError, match="its state is Empty"):
        coordinator.submit(abortion)
    coordinator.add(producer)

    coordinator.submit(abortion)

    assert coordinator.state() is TransactionState.PREPARE_ABORT
    with pytest.raises(ProducerFencedError):
        coordinator.end(producer)


# --- Who writes markers ---


def test_what_is_prepared_is_awaited(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer)
    token = Token(-1)
    coordinator.perform(coordinator.shard.prepared_after(token, 0))
    assert token not in coordinator.answers

    coordinator.end(producer)

    assert isinstance(coordinator.answers[token], PreparedTransactions)


def test_wait_for_the_end_of_a_transaction_lasts_until_its_end(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer)
    coordinator.end(producer)
    coordinator.perform(coordinator.shard.ended(Token(-1), "payments"))
    assert Token(-1) not in coordinator.answers

    coordinator.complete_all()

    assert Token(-1) in coordinator.answers


def test_what_was_reported_is_not_reported_again_but_by_a_new_coordinator(
    coordinator: Coordinator,
) -> None:
    producer = coordinator.init()
    coordinator.add(producer)
    coordinator.end(producer)
    told = coordinator.prepared()
    assert told is not None

    assert coordinator.prepared(told.position) is None

    coordinator.fail_over()
    assert coordinator.prepared() == told


def test_completion_of_an_earlier_transaction_completes_no_later_one(
    coordinator: Coordinator,
) -> None:
    producer = coordinator.init()
    coordinator.add(producer)
    following = coordinator.end(producer, raise_epoch=True)
    earlier = coordinator.prepared()
    assert earlier is not None
    coordinator.complete(earlier.transactions[0])
    coordinator.add(following)
    coordinator.end(following, raise_epoch=True)

    coordinator.complete(earlier.transactions[0])

    assert coordinator.state() is TransactionState.PREPARE_COMMIT


def test_who_waits_learns_that_the_coordinator_resigns(coordinator: Coordinator) -> None:
    coordinator.perform(coordinator.shard.prepared_after(Token(-1), 0))
    error = OttlaError("over")

    (answer,) = coordinator.shard.resign(error).answers

    assert answer.value is error


def test_log_that_is_rewritten_says_the_same(coordinator: Coordinator) -> None:
    open_one, ended = coordinator.init("open"), coordinator.init("ended")
    coordinator.add(open_one, transactional_id="open")
    coordinator.add(ended, transactional_id="ended")
    coordinator.end(ended, transactional_id="ended")
    told = coordinator.prepared()

    coordinator.log = [(one.key, one.value) for one in coordinator.shard.live_records()]
    coordinator.fail_over()

    assert len(coordinator.log) == 2
    assert coordinator.state("open") is TransactionState.ONGOING
    assert coordinator.prepared() == told


# --- What is refused ---


@pytest.mark.parametrize("timeout_ms", [0, -1, 15 * MINUTE_MS + 1])
def test_timeout_out_of_range_is_refused(coordinator: Coordinator, timeout_ms: int) -> None:
    with pytest.raises(InvalidTransactionTimeoutError, match="from 1 to 900000"):
        coordinator.init(timeout_ms=timeout_ms)


@pytest.mark.parametrize("transactional_id", ["", "x" * 32_768])
def test_id_that_no_record_can_hold_is_refused(
    coordinator: Coordinator, transactional_id: str
) -> None:
    with pytest.raises(InvalidRequestError):
        coordinator.init(transactional_id)


def test_producer_of_another_id_is_refused(coordinator: Coordinator) -> None:
    stranger = ProducerIdentity(ProducerId(5), ProducerEpoch(0))
    with pytest.raises(InvalidProducerIdMappingError, match="unknown"):
        coordinator.add(stranger)
    coordinator.init()
    with pytest.raises(InvalidProducerIdMappingError, match=", not 5"):
        coordinator.add(stranger)


def test_transaction_has_a_bounded_number_of_partitions(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(
        producer, *(TopicPartition("web", one) for one in range(TRANSACTION_PARTITIONS_MAX))
    )

    with pytest.raises(PolicyViolationError, match="commit more often"):
        coordinator.add(producer, PAY)


def test_partition_that_does_not_take_part_is_known(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer, WEB)

    takes_part, does_not = coordinator.submit(
        VerifyPartitions(transactional_id="payments", producer=producer, partitions=(WEB, PAY))
    )

    assert takes_part is None
    assert isinstance(does_not, TransactionAbortableError)


def test_partition_that_takes_part_already_writes_nothing(coordinator: Coordinator) -> None:
    producer = coordinator.init()
    coordinator.add(producer, WEB)
    length = len(coordinator.log)

    coordinator.add(producer, WEB)

    assert len(coordinator.log) == length


def test_ids_are_found_by_state_producer_and_age(coordinator: Coordinator) -> None:
    idle, busy = coordinator.init("idle"), coordinator.init("busy")
    coordinator.add(busy, transactional_id="busy")

    def found(
        states: tuple[str, ...] = (), producer_ids: tuple[int, ...] = (), since: int | None = None
    ) -> list[str]:
        which = coordinator.shard.transactions(
            states=states, producer_ids=producer_ids, began_before_ms=since
        )
        return [transactional_id for transactional_id, _ in which]

    assert found() == ["idle", "busy"]
    assert found(states=("Ongoing",)) == ["busy"]
    assert found(producer_ids=(idle.producer_id,)) == ["idle"]
    assert found(since=coordinator.now_ms) == []
    assert found(since=coordinator.now_ms + 1) == ["busy"]


def test_shortest_and_longest_timeout_are_accepted(coordinator: Coordinator) -> None:
    for timeout_ms in (1, coordinator.settings.timeout_max_ms):
        assert coordinator.init(timeout_ms=timeout_ms)
