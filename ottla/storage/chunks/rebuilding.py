"""Decides which stored chunks were below a lost page. No I/O.

A store also has chunks that were never committed. They repeat the log, unless their leader's
records were truncated after an unclean election, or a copy of the cluster wrote them. The lost
page's entry survives in its parent or in the metadata, and has the totals of its chunks.

1. If exactly one sequence of records has these totals, it is the log, and the offsets between its
   chunks were aborted.
2. Otherwise something else is lost too. A chunk is then taken if its leader is known to have had
   the log, and no other chunk contradicts it. The other offsets get *placeholders*: entries without
   an object, at which readers stop.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Generator, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.model.archive import ArchiveEntry
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.model.replacing import replace
from ottla.storage.chunks.candidates import Candidate
from ottla.storage.chunks.names import MISSING, UNDECIDED, attempt_of, is_kept, placeholder_name

SEQUENCES_MAX: Final = 256
"""Different sequences of records up to one offset. With more, the totals prove nothing."""

type _Path = "tuple[Candidate, _Path] | None"


class Evidence(Struct, frozen=True, kw_only=True):
    """What is known besides the chunks themselves."""

    recorded: Mapping[str, ArchiveEntry]
    """The chunks in surviving pages, which may be damaged or uncommitted themselves."""
    committed: AbstractSet[str]
    """The chunks that a page of a later version names."""
    kept: AbstractSet[str]
    """The markers of objects that are outside the log."""
    epochs_from: int
    """From this offset on, the candidates have the log's leader epochs."""


class _Totals(NamedTuple):
    size_bytes: int = 0
    records: int = 0
    max_timestamp_ms: int = NO_TIMESTAMP_MS
    crc_sum: int = 0

    def plus(self, chunk: Candidate) -> _Totals:
        return _Totals(
            self.size_bytes + chunk.entry.size_bytes,
            self.records + chunk.entry.records,
            max(self.max_timestamp_ms, chunk.entry.max_timestamp_ms),
            self.crc_sum + chunk.crc_sum,
        )


def placeholder(lost: ArchiveEntry, offsets: range, kind: str = MISSING) -> ArchiveEntry:
    """Return the entry for offsets of ``lost`` that have no chunk. It expires no earlier."""
    return replace(
        covering(lost, offsets),
        name=placeholder_name(lost.name, offsets, kind),
        size_bytes=0,
        crc32c=0,
        height=0,
        records=len(offsets),
        chunk_bytes=0,
    )


def covering(entry: ArchiveEntry, offsets: range) -> ArchiveEntry:
    """Return the entry with other offsets."""
    first_ms = entry.first_record_ms if entry.start_offset == offsets.start else NO_TIMESTAMP_MS
    return replace(
        entry, start_offset=offsets.start, end_offset=offsets.stop, first_record_ms=first_ms
    )


def rebuild(
    lost: ArchiveEntry, found: Sequence[Candidate], evidence: Evidence
) -> Generator[None, None, list[ArchiveEntry]]:
    """Return chunks and placeholders that cover a lost page, or a placeholder.

    It yields for :func:`ottla.common.runtime.scheduler.in_slices`.
    """
    within = [each for each in found if lost.contains(each.entry)]
    ours = [each for each in within if not is_kept(each.entry.name, evidence.kept)]
    # In a shared store, the markers may be those of the other cluster.
    for candidates in (ours, within) if lost.height else ():
        path = yield from _with_totals(lost, candidates)
        if path is not None and (entries := _joined(lost, path, candidates)):
            return entries
    return (yield from _uncontradicted(lost, ours, evidence))


def _with_totals(
    lost: ArchiveEntry, candidates: Sequence[Candidate]
) -> Generator[None, None, list[Candidate] | None]:
    """Return the chunks of the only sequence of records that has the page's totals."""
    by_start: dict[int, list[Candidate]] = defaultdict(list)
    for each in candidates:
        if each.entry.size_bytes:
            by_start[each.entry.start_offset].append(each)
    starts = sorted(by_start)
    reached: dict[int, dict[_Totals, _Path]] = defaultdict(dict, {0: {_Totals(): None}})
    for index, start in enumerate(starts):
        if len(sequences := reached.pop(index, {})) > SEQUENCES_MAX:
            return None
        for each in by_start[start]:
            following = reached[bisect_left(starts, each.entry.end_offset)]
            following |= {totals.plus(each): (each, path) for totals, path in sequences.items()}
            yield
    wanted = lost.chunk_bytes, lost.records, lost.max_timestamp_ms
    matches = [path for totals, path in reached[len(starts)].items() if totals[:3] == wanted]
    if len(matches) != 1:
        return None
    chunks, path = [], matches[0]
    while path is not None:
        chunk, path = path
        chunks.append(chunk)
    return chunks[::-1]


def _joined(
    lost: ArchiveEntry, path: Sequence[Candidate], candidates: Sequence[Candidate]
) -> list[ArchiveEntry]:
    """Give the offsets without batches to the chunks that had them, by their names."""
    starts = {each.named_offset: each.entry for each in candidates if not each.entry.size_bytes}
    empty, offset = sorted(starts), lost.start_offset
    for each in path:
        entry = each.entry
        is_named_right = offset <= each.named_offset <= entry.start_offset
        start, offset = (
            each.named_offset if is_named_right else entry.start_offset,
            entry.end_offset,
        )
        for covered in empty[bisect_left(empty, start) : bisect_left(empty, offset)]:
            del starts[covered]
        starts[start] = entry
    ordered = sorted(starts)
    bounds = [lost.start_offset, *ordered[1:], lost.end_offset]
    return [covering(starts[at], range(*bounds[n : n + 2])) for n, at in enumerate(ordered)]


def _uncontradicted(
    lost: ArchiveEntry, candidates: Sequence[Candidate], evidence: Evidence
) -> Generator[None, None, list[ArchiveEntry]]:
    def is_committed(entry: ArchiveEntry) -> bool:
        return entry.name in evidence.committed or attempt_of(entry.name) == attempt_of(lost.name)

    taken: list[ArchiveEntry] = []
    for rivals in _overlapping(_as_recorded(lost, candidates, evidence)):
        best = [each for each in rivals if is_committed(each.entry)] or rivals
        for group in _overlapping(best):
            longest = max((each.entry for each in group), key=lambda each: each.end_offset)
            has_the_log = is_committed(longest) or longest.end_offset > evidence.epochs_from
            if has_the_log and _agree(group):
                taken.append(longest)
        yield
    if lost.height and sum(len(each.offsets) for each in taken) == len(lost.offsets):
        # No gap explains different totals, so one of the chunks would be wrong.
        totals = _Totals(
            sum(each.size_bytes for each in taken),
            sum(each.records for each in taken),
            max(each.max_timestamp_ms for each in taken),
        )
        if totals != _Totals(lost.chunk_bytes, lost.records, lost.max_timestamp_ms):
            taken = [it for it in taken if it.name in evidence.committed]
    stored = sorted(each.entry.start_offset for each in candidates if each.entry.size_bytes)
    return list(_with_placeholders(lost, taken, stored))


def _as_recorded(
    lost: ArchiveEntry, candidates: Sequence[Candidate], evidence: Evidence
) -> list[Candidate]:
    """Drop the chunks that differ from their surviving entries, and use those of the others."""
    confirmed = []
    for each in candidates:
        entry = evidence.recorded.get(each.entry.name, each.entry)
        is_plausible = entry.offsets and lost.contains(entry) and entry.contains(each.entry)
        if is_plausible and entry.crc32c == each.entry.crc32c:
            confirmed.append(replace(each, entry=covering(each.entry, entry.offsets)))
    return confirmed


def _overlapping(candidates: Sequence[Candidate]) -> list[list[Candidate]]:
    groups: list[list[Candidate]] = []
    end_offset = -1
    for each in sorted(candidates, key=lambda each: each.entry.start_offset):
        if each.entry.start_offset >= end_offset:
            groups.append([])
        groups[-1].append(each)
        end_offset = max(end_offset, each.entry.end_offset)
    return groups


def _agree(group: Sequence[Candidate]) -> bool:
    """Whether each has the batches of the longest, or ends earlier and has a prefix of them."""
    longest = max(group, key=lambda each: each.entry.end_offset)

    def agrees(each: Candidate) -> bool:
        if not each.entry.size_bytes and each.entry.end_offset <= longest.first_offset:
            return True  # Its offsets are aborted in both.
        is_shorter = each.entry.end_offset < longest.entry.end_offset
        is_prefix = is_shorter and each.crc_sum in longest.prefix_sums
        has_same_start = each.first_offset == longest.first_offset
        return has_same_start and (is_prefix or each.crc_sum == longest.crc_sum)

    return all(map(agrees, group))


def _with_placeholders(
    lost: ArchiveEntry, taken: Sequence[ArchiveEntry], stored: Sequence[int]
) -> Iterator[ArchiveEntry]:
    offset = lost.start_offset
    for entry in (*taken, None):
        if gap := range(offset, lost.end_offset if entry is None else entry.start_offset):
            has_chunks = bisect_left(stored, gap.start) < bisect_left(stored, gap.stop)
            yield placeholder(lost, gap, UNDECIDED if has_chunks else MISSING)
        if entry is not None:
            yield entry
            offset = entry.end_offset
