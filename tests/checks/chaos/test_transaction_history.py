"""The check of transactions accepts what compaction may do, and rejects each kind of fault."""

import pytest

from tests.checks.chaos.transaction_history import (
    CLOSING,
    Outcome,
    Replica,
    Seen,
    Transaction,
    TransactionHistory,
    Violation,
    Write,
    check,
)


def transaction(number, outcome, **values):
    """Keys are in partition 0, and a receipt is in each of partitions 1 and 2."""
    writes = [Write(0, key, value) for key, value in values.items()]
    receipts = [Write(partition, f"receipt {partition} {number}", "x") for partition in (1, 2)]
    return Transaction("p", number, [*writes, *receipts], outcome)


FIRST = transaction(0, Outcome.COMMITTED, kept="old", deleted="old")
SECOND = transaction(1, Outcome.COMMITTED, kept="new", deleted=None)
ABORTED = transaction(2, Outcome.ABORTED, kept=None, deleted="aborted")
DOUBTFUL = transaction(3, Outcome.IN_DOUBT, kept="doubtful")
LAST = Transaction(CLOSING, 0, [Write(n, f"end {n}", "x") for n in range(3)], Outcome.COMMITTED)
ALL = [FIRST, SECOND, ABORTED, DOUBTFUL, LAST]

COMPACTED = ("old", None)


def read(*transactions, without=()):
    """The records of ``transactions``, except those whose key or value is in ``without``."""
    return [
        Seen(each.name, 10 * ALL.index(each) + position, write)
        for each in transactions
        for position, write in enumerate(each.writes)
        if write.key not in without and write.value not in without
    ]


WHOLE = read(FIRST, SECOND, LAST)
FINAL = read(FIRST, SECOND, LAST, without=COMPACTED)


def history(*, transactions=ALL, reader=WHOLE, replica=FINAL, other=FINAL, markers=8):
    replicas = {"broker 0": Replica(other, 8), "broker 1": Replica(replica, markers)}
    return TransactionHistory(transactions, {"reader": reader}, replicas)


def violations(**parts):
    return set(check(history(**parts)).violations)


def test_transaction_in_doubt_may_be_absent():
    assert check(history()).is_clean


def test_transaction_in_doubt_may_be_present():
    records = read(FIRST, SECOND, DOUBTFUL, LAST, without=(*COMPACTED, "new"))

    assert violations(reader=records, replica=records, other=records) == set()


def test_reader_may_miss_what_compaction_removed():
    assert violations(reader=FINAL) == set()


def test_reader_that_lags_may_miss_a_tombstone():
    assert violations(reader=read(FIRST, SECOND, LAST, without=[None])) == set()


@pytest.mark.parametrize("who", ["reader", "replica"])
class TestEveryReading:
    def test_aborted_record_is_rejected(self, who):
        records = read(FIRST, SECOND, ABORTED, LAST, without=(*COMPACTED, "aborted", "receipt 2 2"))

        assert violations(**{who: records}) == {Violation.ABORTED_READ}

    def test_committed_transaction_in_part_is_rejected(self, who):
        records = read(FIRST, SECOND, LAST, without=(*COMPACTED, "receipt 2 0"))

        assert Violation.PARTIAL in violations(**{who: records})

    def test_missing_committed_transaction_is_rejected(self, who):
        assert Violation.LOST in violations(**{who: read(SECOND, LAST, without=COMPACTED)})

    def test_record_of_no_transaction_is_rejected(self, who):
        records = [*FINAL, Seen("p/9", 99, Write(0, "other", "x"))]

        assert violations(**{who: records}) == {Violation.NEVER_WRITTEN}

    def test_record_that_its_transaction_did_not_write_is_rejected(self, who):
        records = [*FINAL, Seen(SECOND.name, 99, Write(0, "other", "x"))]

        assert violations(**{who: records}) == {Violation.NEVER_WRITTEN}

    def test_record_stored_twice_is_rejected(self, who):
        records = [*FINAL, FINAL[0]._replace(offset=99)]

        assert violations(**{who: records}) == {Violation.OUT_OF_ORDER}

    def test_offsets_that_go_back_are_rejected(self, who):
        records = read(SECOND, FIRST, LAST, without=COMPACTED)

        assert violations(**{who: records}) == {Violation.OUT_OF_ORDER}

    def test_stopping_before_the_end_of_one_partition_is_rejected(self, who):
        assert violations(**{who: FINAL[:-1]}) == {Violation.STUCK}


def test_aborted_tombstone_is_rejected():
    records = read(FIRST, SECOND, ABORTED, LAST, without=("aborted", "receipt 1 2", "receipt 2 2"))

    assert violations(reader=records) == {Violation.ABORTED_READ}


def test_transaction_in_doubt_in_part_is_rejected():
    records = read(FIRST, SECOND, DOUBTFUL, LAST, without=(*COMPACTED, "receipt 2 3"))

    assert Violation.PARTIAL in violations(reader=records, replica=records, other=records)


def test_transaction_in_doubt_that_one_replica_lacks_is_rejected():
    records = read(FIRST, SECOND, DOUBTFUL, LAST, without=COMPACTED)

    assert violations(reader=records, other=records) == {Violation.LOST, Violation.WRONG_LAST_VALUE}


@pytest.mark.parametrize("without", [("new", "deleted"), ("new", *COMPACTED)])
def test_older_value_or_none_on_one_replica_is_rejected(without):
    found = violations(replica=read(FIRST, SECOND, LAST, without=without))

    assert Violation.WRONG_LAST_VALUE in found


def test_deleted_value_on_one_replica_is_rejected_with_its_name():
    records = [Seen(FIRST.name, 1, Write(0, "deleted", "old")), *FINAL]

    found = check(history(replica=records)).violations

    assert list(found) == [Violation.UNDELETED]
    assert found[Violation.UNDELETED][0].startswith("broker 1: deleted is 'old'")


@pytest.mark.parametrize(
    ("parts", "what"),
    [
        ({"replica": read(FIRST, SECOND, LAST, without=["old"])}, "tombstones"),
        ({"replica": WHOLE}, "overwritten records"),
        ({"markers": 9}, "commit markers"),
    ],
)
def test_replica_from_which_compaction_removed_nothing_is_rejected(parts, what):
    found = check(history(**parts)).violations

    assert f"broker 1: compaction removed no {what}" in found[Violation.NOT_EXERCISED]


@pytest.mark.parametrize(
    ("has", "lacks"), [(Outcome.ABORTED, "committed"), (Outcome.COMMITTED, "aborted")]
)
def test_producer_that_only_commits_or_only_aborts_is_rejected(has, lacks):
    found = check(history(transactions=[*ALL, Transaction("q", 0, [], has)])).violations

    assert found == {Violation.NOT_EXERCISED: [f"q {lacks} no transaction"]}


def test_empty_history_is_rejected():
    found = check(TransactionHistory([], {}, {})).violations

    assert found[Violation.NOT_EXERCISED] == [
        f"the history has no {what}" for what in ("producer", "reader", "replica")
    ]


def test_table_shows_an_example_of_a_violation():
    assert "reader did not reach the end: reader: " in check(history(reader=[])).table()
