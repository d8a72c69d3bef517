"""A table tells a compacted log from a wrong one."""

from ottla.common.record.batch import with_header
from ottla.model.replacing import replace
from simulation.checks.table import Table
from tests.storage.compacting import keyed
from tests.storage.world import marker


def at(offset, batch):
    return with_header(replace(batch.header, base_offset=offset), batch.records)


def written(offset, value):
    return at(offset, keyed((b"a", value), producer=7, transactional=True))


def ended(offset, *, aborted):
    return at(offset, marker(producer=7, aborted=aborted))


OLD, NEW = at(0, keyed((b"a", b"old"))), at(1, keyed((b"a", b"new")))
TOMBSTONE = at(1, keyed((b"a", None)))


def test_log_without_a_superseded_value_means_the_same():
    assert Table([NEW]).difference(Table([OLD, NEW])) is None


def test_log_without_a_deleted_value_and_its_tombstone_means_the_same():
    assert Table([]).difference(Table([OLD, TOMBSTONE])) is None


def test_log_that_lacks_only_the_tombstone_differs():
    assert "b'old'" in Table([OLD]).difference(Table([OLD, TOMBSTONE]))


def test_aborted_record_that_the_next_commit_took_along_differs():
    aborted, commit = written(0, b"aborted"), ended(2, aborted=False)
    whole = Table([aborted, ended(1, aborted=True), commit])

    assert "b'aborted'" in Table([aborted, commit]).difference(whole)


def test_transaction_that_lacks_its_marker_differs():
    whole = Table([written(0, b"aborted"), ended(1, aborted=True)])

    assert "open transactions" in Table([written(0, b"aborted")]).difference(whole)


def test_later_offset_wins_over_a_later_commit():
    table = Table([written(0, b"old"), NEW, ended(2, aborted=False)])

    assert table.values[b"a"].value == b"new"


def test_log_is_compact_only_without_superseded_and_aborted_records():
    aborted = [written(2, b"aborted"), ended(3, aborted=True)]

    assert Table([NEW]).is_compact
    assert not Table([OLD, NEW]).is_compact
    assert not Table([NEW, *aborted]).is_compact
