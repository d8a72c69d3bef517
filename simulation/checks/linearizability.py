"""Decides whether the history of a partition with a key index is linearizable.

Theory of operation
-------------------
The general problem needs a search, but here the log shows which writes happened, and in what order.
So a *state* is a number of writes, and the offset at which the log starts. Operations are taken in
the order of their calls. Each gets the earliest state that explains its response, but none before
the state of an operation that preceded it. A later state would only leave less choice to the
others, so the history is linearizable exactly if every operation gets one.

An absent key may be explained either by a later deletion or by expiry. Then neither is assumed for
later operations, so the check never rejects a correct history.

======================  ==========================================================================
``AppendIsKept``        an acknowledged write is at its offset, and any write is whole or absent
``AppendedOnce``        every record comes from a write, and is in the log once
``RejectedIsAbsent``    a write that ended in a conflict or another definite error is not in the log
``ConditionHeld``       the conditions of a write held just before it
``Linearizable``        every response was true at some moment of its call
======================  ==========================================================================
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator
from heapq import heappop, heappush
from operator import attrgetter
from typing import Final, NamedTuple

from simulation.checks.key_history import (
    NEVER,
    NO_OFFSET,
    Change,
    Conflict,
    Entry,
    Get,
    Listed,
    Operation,
    Outcome,
    Page,
    PartitionHistory,
    Wait,
    Write,
)
from simulation.world import Violation

_OFFSET: Final = attrgetter("offset")


class _State(NamedTuple):
    writes: int
    start_offset: int


def check_linearizable(history: PartitionHistory) -> None:
    """Raise :exc:`Violation` unless one order of the operations explains all responses."""
    log = _Log(history)
    earliest = _State(0, 0)
    returning: list[tuple[int, _State]] = []
    for operation in sorted(history.operations, key=attrgetter("called")):
        while returning and returning[0][0] < operation.called:
            earliest = _State(*map(max, earliest, heappop(returning)[1], strict=False))
        heappush(returning, (operation.returned, log.state_after(operation, earliest)))


def _locate_writes(history: PartitionHistory) -> dict[int, Write]:
    """Return the writes that happened, by their first offsets."""
    offsets: dict[Change, int] = {}
    for entry in history.log:
        if (first := offsets.setdefault(entry.change, entry.offset)) != entry.offset:
            raise Violation("AppendedOnce", f"{entry.change} is at {first} and {entry.offset}")
    located = {}
    for write in (each for each in history.operations if isinstance(each, Write)):
        found = [offsets.pop(change) for change in write.changes if change in offsets]
        if not found and write.outcome is not Outcome.WRITTEN:
            continue
        if write.outcome is Outcome.REJECTED:
            raise Violation("RejectedIsAbsent", f"{write} is at {found}")
        first = write.offset if write.outcome is Outcome.WRITTEN else found[0]
        if found != list(range(first, first + len(write.changes))):
            raise Violation("AppendIsKept", f"{write} is at {found}")
        located[first] = write
    if offsets:
        raise Violation("AppendedOnce", f"no client wrote {offsets}")
    return dict(sorted(located.items()))


class _Log:
    """All states of a partition."""

    def __init__(self, history: PartitionHistory) -> None:
        located = _locate_writes(history)
        self._writes = list(located.values())
        self._end_offsets = [*located, NEVER]
        self._numbers = {write.changes[0]: number for number, write in enumerate(self._writes)}
        self._by_key: defaultdict[str, list[Entry]] = defaultdict(list)
        for entry in history.log:
            self._by_key[entry.change.key].append(entry)

    def state_after(self, operation: Operation, earliest: _State) -> _State:
        """Return the earliest state in which an operation can have left the partition."""
        earliest = _State(earliest.writes, max(earliest.start_offset, operation.start_min))
        if isinstance(operation, Write):
            return self._state_after_write(operation, earliest)
        states: list[_State] = []
        for writes in range(earliest.writes, len(self._writes) + 1):
            state = _State(writes, earliest.start_offset)
            states += self._explanations(operation, state)
            is_last = (
                writes == len(self._writes) or self._writes[writes].called > operation.returned
            )
            if is_last or state in states:
                break
        if not states:
            known = f"{self._last(operation.key, earliest)}, from offset {earliest.start_offset}"
            raise Violation("Linearizable", f"{operation}; before its call, the key had {known}")
        return _State(states[0].writes, min(each.start_offset for each in states))

    def _state_after_write(self, write: Write, earliest: _State) -> _State:
        number = self._numbers.get(write.changes[0])
        if number is None:
            return earliest
        if number < earliest.writes:
            later = self._writes[earliest.writes - 1]
            raise Violation("Linearizable", f"{write} was called after {later} took effect")
        before = _State(number, earliest.start_offset)
        for state in self._explanations(write, before):
            return _State(number + 1, state.start_offset)
        offsets = {key: self._offset(key, before) for key in write.conditions}
        raise Violation("ConditionHeld", f"{write} was appended when the keys were at {offsets}")

    def _explanations(self, operation: Operation, state: _State) -> Iterator[_State]:
        """Yield the states that explain a response, of ``state`` and what expiry makes of it."""
        starts = {state.start_offset}
        for key in operation.conditions if isinstance(operation, Write) else [operation.key]:
            entries = self._entries(key, state)
            expirable = entries[: bisect_left(entries, operation.start_max, key=_OFFSET)]
            starts.update(each.offset + 1 for each in expirable)
        states = (_State(state.writes, start) for start in sorted(starts))
        return (each for each in states if self._explains(operation, each))

    def _explains(self, operation: Operation, state: _State) -> bool:
        match operation:
            case Write(conditions=conditions):
                return all(self._offset(key, state) == at for key, at in conditions.items())
            case Conflict(key=key, expected=expected, offset=offset):
                return self._offset(key, state) == offset != expected
            case Get(key=key, found=found):
                return self._last(key, state) == found
            case Wait(key=key, after=after, has_changed=has_changed, found=found):
                last, kept = self._last(key, state), self._entries(key, state)
                is_later = not kept or kept[-1].offset > after
                is_due = is_later and (last is not None or after != NO_OFFSET)
                return (is_due and last == found) if has_changed else not is_due
            case Listed(key=key, is_listed=is_listed):
                return (self._last(key, state) is not None) == is_listed
            case Page(key=key, after=after, before=before, entries=entries):
                wanted = [
                    each for each in self._entries(key, state) if after < each.offset < before
                ]
                if operation.newest_first:
                    wanted.reverse()
                return entries == (wanted[: len(entries) or 1] if operation.has_more else wanted)

    def _entries(self, key: str, state: _State) -> list[Entry]:
        entries = self._by_key[key]
        first = bisect_left(entries, state.start_offset, key=_OFFSET)
        return entries[first : bisect_left(entries, self._end_offsets[state.writes], key=_OFFSET)]

    def _last(self, key: str, state: _State) -> Entry | None:
        entries = self._entries(key, state)
        return entries[-1] if entries and not entries[-1].change.deletes else None

    def _offset(self, key: str, state: _State) -> int:
        last = self._last(key, state)
        return NO_OFFSET if last is None else last.offset
