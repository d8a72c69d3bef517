"""A chunk is adopted for a lost page only if totals prove it, or if nothing contradicts it."""

from itertools import combinations, product

import pytest

from ottla.model.replacing import replace
from ottla.storage.chunks.manifest import encode_page
from ottla.storage.chunks.names import marker_of
from ottla.storage.chunks.rebuilding import SEQUENCES_MAX, Evidence, covering, placeholder, rebuild
from tests.storage.stored_chunks import batches, examined, finished, named, outline
from tests.support.batches import TIMESTAMP_MS

PAGE_VERSION = 9
OTHER_TOTALS = {
    "size": {"chunk_bytes": 1},
    "records": {"records": 1},
    "timestamp": {"max_timestamp_ms": 1},
}


def chunk(*offsets, version=1, at=None, **options):
    """It has a batch at each offset, and is named after the first one or ``at``."""
    at = offsets[0] if at is None else at
    return examined(batches(*offsets, **options), at, name=named(at, version, serial=at))


def entries(*chunks):
    return [each.entry for each in chunks]


def page(*chunks, **fields):
    name = named(0, PAGE_VERSION, suffix="page")
    return replace(encode_page(name, entries(*chunks))[0], **fields)


def gap(start_offset, end_offset):
    """Unlike a page, it has no totals."""
    return placeholder(page(A), range(start_offset, end_offset))


def rebuilt(lost, *found, recorded=(), committed=(), kept=(), epochs_from=0):
    evidence = Evidence(
        recorded={each.name: each for each in recorded},
        committed={each.entry.name for each in committed},
        kept={marker_of(each.entry.name) for each in kept},
        epochs_from=epochs_from,
    )
    return finished(rebuild(lost, found, evidence))


A, B, C = chunk(0, 1), chunk(2, 3), chunk(4, 5)
RIVAL = chunk(2, 3, version=2, text=b"wrong")
"""It has the totals of ``B``."""


def test_placeholder_has_no_bytes_counts_its_offsets_and_expires_with_its_page():
    made = placeholder(page(A, B), range(1, 4))

    assert (made.size_bytes, made.chunk_bytes, made.crc32c, made.height) == (0, 0, 0, 0)
    assert (made.records, made.newest_ms) == (3, TIMESTAMP_MS)


@pytest.mark.parametrize(("start_offset", "time_ms"), [(1, -1), (2, TIMESTAMP_MS), (3, -1)])
def test_entry_with_another_start_has_no_time_of_its_first_record(start_offset, time_ms):
    assert covering(B.entry, range(start_offset, 9)).first_record_ms == time_ms


# --- By the totals ---


def test_totals_prove_chunks_of_unknown_leader_epochs():
    assert rebuilt(page(A, B, C), C, A, B, epochs_from=6) == entries(A, B, C)


def test_chunks_that_reach_outside_the_page_are_ignored():
    assert rebuilt(page(B), A, chunk(1, 2), B, chunk(3, 4), C) == entries(B)


@pytest.mark.parametrize("total", ["size_bytes", "records", "max_timestamp_ms"])
def test_any_total_decides_between_rivals(total):
    rival = replace(RIVAL, entry=replace(RIVAL.entry, **{total: getattr(B.entry, total) + 1}))

    assert rebuilt(page(A, B, C), A, rival, B, C) == entries(A, B, C)


def test_rivals_with_equal_totals_leave_only_their_offsets_undecided():
    found = rebuilt(page(A, B, C), A, B, RIVAL, C)

    assert outline(found) == [(0, 2, "log"), (2, 4, "undecided"), (4, 6, "log")]


def test_same_records_in_chunks_of_other_lengths_are_not_rivals():
    repeated = chunk(0, version=2), chunk(1, 2, 3, version=2)

    assert rebuilt(page(A, B), A, B, *repeated) in (entries(A, B), entries(*repeated))


@pytest.mark.parametrize(
    ("count", "kind"), [(SEQUENCES_MAX, "log"), (SEQUENCES_MAX + 1, "undecided")]
)
def test_totals_prove_nothing_among_too_many_sequences(count, kind):
    larger = chunk(0, 1, version=2, text=b"longer")
    rivals = [replace(larger, crc_sum=n) for n in range(count - 1)]

    assert outline(rebuilt(page(A, B), A, *rivals, B)) == [(0, 2, kind), (2, 4, "log")]


def test_kept_chunk_is_not_a_rival():
    assert rebuilt(page(B), B, RIVAL, kept=[RIVAL], epochs_from=4) == entries(B)


def test_kept_chunk_is_adopted_only_by_totals():
    assert rebuilt(page(B), B, kept=[B]) == entries(B)
    assert outline(rebuilt(gap(2, 4), B, kept=[B])) == [(2, 4, "missing")]


@pytest.mark.parametrize(("named_offset", "border"), [(1, 4), (2, 2), (3, 3), (4, 4), (6, 4)])
def test_plausible_name_decides_which_chunk_has_the_aborted_offsets(named_offset, border):
    found = rebuilt(page(A, C), A, chunk(4, 5, at=named_offset))

    assert outline(found) == [(0, border, "log"), (border, 6, "log")]


def test_outer_chunks_get_the_aborted_offsets_at_the_ends_of_the_page():
    assert outline(rebuilt(page(B, start_offset=0, end_offset=6), B)) == [(0, 6, "log")]


def test_empty_chunks_are_adopted_only_between_the_others():
    empty = [chunk(at=n, version=2) for n in (0, 1, 2, 4, 5)]

    found = rebuilt(page(A, C), A, C, *empty)

    assert found == [A.entry, covering(empty[2].entry, range(2, 4)), C.entry]


def test_page_without_records_or_chunks_becomes_a_placeholder():
    assert outline(rebuilt(page(chunk(at=0), end_offset=2))) == [(0, 2, "missing")]


@pytest.mark.parametrize("total", OTHER_TOTALS)
def test_only_committed_chunks_are_adopted_if_no_gap_explains_other_totals(total):
    found = rebuilt(page(A, B, **OTHER_TOTALS[total]), A, B, committed=[B])

    assert outline(found) == [(0, 2, "undecided"), (2, 4, "log")]


def test_committed_rival_completes_the_totals_for_its_neighbours():
    older = chunk(0, 1, timestamp_ms=5)

    assert rebuilt(page(older, B), older, RIVAL, B, committed=[B]) == entries(older, B)


# --- Without the totals ---


def test_offsets_without_chunks_are_missing():
    found = rebuilt(page(A, B, C), B)

    assert outline(found) == [(0, 2, "missing"), (2, 4, "log"), (4, 6, "missing")]


def test_emptied_chunk_does_not_prove_that_its_offsets_were_aborted():
    lost = replace(gap(0, 2), records=0, max_timestamp_ms=-1)

    assert outline(rebuilt(lost, chunk(at=0))) == [(0, 2, "missing")]


@pytest.mark.parametrize(("epochs_from", "kind"), [(3, "log"), (4, "undecided")])
def test_chunk_needs_a_batch_with_a_known_leader_epoch(epochs_from, kind):
    assert outline(rebuilt(gap(2, 4), B, epochs_from=epochs_from)) == [(2, 4, kind)]


def test_committed_chunks_win_over_a_rival_that_spans_them():
    rival = chunk(1, 2, version=2)

    assert rebuilt(gap(0, 4), A, rival, B, committed=[A, B], epochs_from=4) == entries(A, B)


def test_chunk_that_was_uploaded_with_the_lost_page_is_committed():
    own = chunk(2, 3, version=PAGE_VERSION)

    assert rebuilt(gap(2, 4), RIVAL, own, epochs_from=4) == entries(own)


def test_longest_of_repeated_uploads_is_adopted():
    assert rebuilt(gap(2, 4), chunk(2, version=2), B, chunk(2, version=3)) == entries(B)


@pytest.mark.parametrize(
    "rivals",
    [
        pytest.param([chunk(0, text=b"wrong")], id="other first batch"),
        pytest.param([examined(batches(0, 1, 2) + batches(3, text=b"wrong"))], id="other last one"),
        pytest.param([examined(batches(0) + batches(1, text=b"wrong"))], id="shorter, no prefix"),
        pytest.param([chunk(1)], id="other start"),
        pytest.param([chunk(0), chunk(2)], id="after a short repetition"),
    ],
)
def test_overlapping_chunks_that_may_differ_are_undecided(rivals):
    found = rebuilt(gap(0, 4), chunk(0, 1, 2, 3, version=2), *rivals)

    assert outline(found) == [(0, 4, "undecided")]


def test_surviving_entry_gives_a_chunk_its_aborted_offsets():
    entry = covering(B.entry, range(6))

    assert rebuilt(gap(0, 6), B, recorded=[entry]) == [entry]


@pytest.mark.parametrize("with_entries", [(), (0,), (1,), (0, 1)], ids=str)
def test_attempts_from_one_log_agree_whichever_offsets_were_aborted(with_entries):
    logs = [log for size in range(5) for log in combinations(range(4), size)]
    for log, *ends in product(logs, range(1, 5), range(1, 5)):
        attempts = [
            chunk(*(n for n in log if n < end), at=0, version=version)
            for version, end in enumerate(ends, 1)
        ]
        recorded = [covering(attempts[n].entry, range(ends[n])) for n in with_entries]

        found = rebuilt(gap(0, 4), *attempts, recorded=recorded)

        readable = [n for each in found if each.size_bytes for n in log if n in each.offsets]
        assert readable == [n for n in log if n < max(ends)], (log, ends)


def test_equal_batches_at_different_offsets_contradict_each_other():
    first = chunk(1, at=0)
    moved = replace(chunk(2, at=0, version=2), crc_sum=first.crc_sum)  # a CRC omits the offset
    recorded = [covering(each.entry, range(4)) for each in (first, moved)]

    found = rebuilt(gap(0, 4), first, moved, recorded=recorded)

    assert outline(found) == [(0, 4, "undecided")]


def test_empty_chunk_contradicts_a_batch_at_its_offsets():
    empty = chunk(at=0, version=2)

    found = rebuilt(gap(0, 4), empty, B, recorded=[covering(empty.entry, range(3))])

    assert outline(found) == [(0, 4, "undecided")]


@pytest.mark.parametrize("fields", [{"crc32c": 1}, {"end_offset": 3}, {"end_offset": 5}], ids=str)
def test_chunk_that_differs_from_its_surviving_entry_is_undecided(fields):
    found = rebuilt(gap(2, 4), B, recorded=[replace(B.entry, **fields)])

    assert outline(found) == [(2, 4, "undecided")]
