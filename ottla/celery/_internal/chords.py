"""Decides when the body of a chord runs, and who sends it.

A chord is the history of one key. Its members append their outcomes without a condition, so they do
not contend, and only the writer of the last outcome looks at the chord. The chord is complete when
the *set* of returned task ids has its size, so a task that is delivered twice is one member.

Building that set reads the whole history. To do so only once, a second key has a recent *tally*,
which takes every outcome for a new member. It can call a chord complete too early, but never late.

The body is claimed with a conditional append, then sent, and then the chord is closed. If a worker
dies in between, its task returns again, which voids its claim. The body is sent at least once.

A member that adds a task keeps a list under its own key, of what it has added and what it has sent.
When it returns, it voids the tasks that an earlier run added but died before sending.
"""

import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Final

import msgspec
from msgspec import Struct

from ottla.client.keys.values import ANY, AnyOffset, KeyRecord
from ottla.client.results import ResultStore
from ottla.model.errors import ConflictError

_UNTALLIED_ENTRIES_MAX: Final = 8
_UNTALLIED_BYTES_MAX: Final = 64 * 1024
"""Writing a new tally costs about as much as reading this again."""

_SENDING_MAX_MS: Final = 3_600_000
"""Outcomes that get no size within this time are late duplicates of a closed chord."""

BODY_SUFFIX: Final = ".body"
_SUFFIX: Final = re.compile(rb"\.(body|tally|added:.*|adder:.*)$", re.DOTALL)


class Sized(Struct, frozen=True, tag="sized"):
    """The size of the header. Celery sets it before it sends the last task."""

    size: int


class Added(Struct, frozen=True, tag="added"):
    """A running member has added a task to the header."""

    task_id: str


class Returned(Struct, frozen=True, tag="returned"):
    """The outcome of a member, with its own copy of a result that may be ignored or expire."""

    task_id: str
    index: int | None
    has_failed: bool
    result: bytes
    is_void: bool = False
    """Whether it only stands for an added task that was never sent."""
    origins: tuple[bytes, ...] = ()
    """Of the jobs whose content ``result`` has. A chord with an erased one never completes."""

    @property
    def rank(self) -> int:
        """Of several outcomes of one task, the highest counts."""
        return 0 if self.is_void else 1 if self.has_failed else 2


class _Claimed(Struct, frozen=True, tag="claimed"):
    task_id: str


class _Closed(Struct, frozen=True, tag="closed"):
    """The body was sent. Later entries are late duplicates, or a new run with the same id."""


_Entry = Sized | Added | Returned | _Claimed | _Closed
_ENTRY: Final[msgspec.msgpack.Decoder[_Entry]] = msgspec.msgpack.Decoder(_Entry)


class _Tally(Struct):
    offset: int | None = None
    """Of the last entry that is included."""
    size: int | None = None
    balance: int = 0
    """Returned members minus added ones."""
    claimant: str | None = None

    @property
    def is_due(self) -> bool:
        return self.size is not None and self.balance >= self.size and self.claimant is None

    def advance(self, records: Iterable[KeyRecord]) -> list[Returned]:
        """Include later entries, and return their members. From the start, the tally is exact."""
        is_exact = self.offset is None
        members: dict[str, Returned] = {}
        added: set[str] = set()
        for record in records:
            self.offset = record.offset
            match entry := _ENTRY.decode(record.value):
                case Sized(size):
                    self.size = size
                case Added(task_id):
                    added.add(task_id)
                    self.balance -= 1
                case Returned(task_id):
                    self.balance += 1
                    if task_id not in members or members[task_id].rank < entry.rank:
                        members[task_id] = entry
                    if task_id == self.claimant:
                        self.claimant = None
                case _Claimed(task_id):
                    self.claimant = task_id
                case _Closed():
                    self.size, self.balance, self.claimant = None, 0, None
                    members, added = {}, set()
        if is_exact:
            self.balance = len(members) - len(added)
        sent = (each for each in members.values() if not each.is_void)
        return sorted(sent, key=lambda each: (each.index is None, each.index))


class Chord:
    """See above."""

    def __init__(self, store: ResultStore, key: bytes) -> None:
        self._store = store
        self._key = key
        self._tally_key = key + b".tally"

    def note(self, entry: _Entry, if_offset: int | AnyOffset = ANY) -> int:
        """Append an entry, and return its offset."""
        value, origins = msgspec.msgpack.encode(entry), getattr(entry, "origins", ())
        return self._store.put(self._key, value, if_offset=if_offset, origins=origins)

    def add(self, task_id: str, adder_id: str) -> None:
        """Add a task to the header. Repeating this changes nothing, which keeps the tally early."""
        own_key = b"%b.added:%b" % (self._key, task_id.encode())
        values = {
            self._key: msgspec.msgpack.encode(Added(task_id)),
            self._adder_key(adder_id): b"+" + task_id.encode(),
            own_key: b"",
        }
        self._store.put_once(values, if_absent=own_key)

    def confirm(self, task_id: str, adder_id: str) -> None:
        """Record that an added task was sent."""
        self._store.put(self._adder_key(adder_id), b"-" + task_id.encode())

    def join(self, member: Returned, lazy: Collection[str] = ()) -> list[Returned] | None:
        """Return all members in order if the caller must send the body, and then :meth:`close`.

        ``lazy`` are the tasks that this run has added for others to send.
        """
        offset, adder_key = self.note(member), self._adder_key(member.task_id)
        found = self._store.get_many([self._key, self._tally_key, adder_key])
        for task_id in self._unsent(found.get(adder_key)).difference(lazy):
            void = Returned(task_id, None, has_failed=False, result=b"", is_void=True)
            offset, found = self.note(void), {}
        while True:  # repeated only for an entry of another task
            found = found or self._store.get_many([self._key, self._tally_key])
            last = found.get(self._key)
            if last is None or (last.offset != offset and _is_outcome(last)):
                return None
            members = self._due_members(last, found.get(self._tally_key))
            if members is None:
                return None
            with suppress(ConflictError):
                self.note(_Claimed(member.task_id), if_offset=last.offset)
                return members
            found = {}

    def is_open(self) -> bool | None:
        """Return whether the chord still needs its records; ``None`` if it has no entries."""
        found = self._store.get_many([self._key, self._tally_key])
        if (last := found.get(self._key)) is None:
            return None
        if isinstance(_ENTRY.decode(last.value), _Closed):
            return False
        if last.timestamp_ms > self._store.now_ms() - _SENDING_MAX_MS:
            return True
        tally = _tally_in(found.get(self._tally_key))
        tally.advance(self._store.history(last, tally.offset))
        return tally.size is not None

    def close(self) -> None:
        """Record that the body was sent, or has failed."""
        self.note(_Closed())

    def _adder_key(self, task_id: str) -> bytes:
        return b"%b.adder:%b" % (self._key, task_id.encode())

    def _unsent(self, last: KeyRecord | None) -> set[str]:
        listed = [each.value.decode() for each in self._store.history(last, None)] if last else []
        sent = {each[1:] for each in listed if each.startswith("-")}
        return {each[1:] for each in listed} - sent

    def _due_members(self, last: KeyRecord, saved: KeyRecord | None) -> list[Returned] | None:
        tally = _tally_in(saved)
        records = self._store.history(last, tally.offset)
        members = tally.advance(records)
        if tally.is_due and saved:
            tally, records = _Tally(), self._store.history(last, None)
            members = tally.advance(records)
        if tally.is_due:
            return members
        size_bytes = sum(len(each.value) for each in records)
        if len(records) >= _UNTALLIED_ENTRIES_MAX or size_bytes >= _UNTALLIED_BYTES_MAX:
            self._store.put(self._tally_key, msgspec.msgpack.encode(tally))
        return None


def chord_key_of(key: bytes) -> bytes:
    """Return the key with the entries, for any key of a chord."""
    return _SUFFIX.sub(b"", key)


def _tally_in(record: KeyRecord | None) -> _Tally:
    return msgspec.msgpack.decode(record.value, type=_Tally) if record else _Tally()


def _is_outcome(record: KeyRecord) -> bool:
    return isinstance(_ENTRY.decode(record.value), Returned)
