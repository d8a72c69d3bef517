"""Makes random requests by key and records them, in the simulation and against real brokers.

A few keys are contested. Others are written so rarely that only the index's file has them.

``ListedOnce``: a listing has no key twice, and omits none that existed throughout.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from itertools import count
from random import Random
from typing import Final

from ottla.client import ConsumerRecord, KeyRecord, Keys
from ottla.client.keys.session import ATTEMPT_MAX_MS
from ottla.common.record.key_hash import partition_for_key
from ottla.common.record.records import Record
from ottla.model.errors import ConflictError, OutcomeUnknownError, RetriableError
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
    Timed,
    Wait,
    Write,
)
from simulation.world import Violation

KEYS_PER_PARTITION: Final = 12
DELETIONS: Final = 1 / 5
WAITS_S: Final = (0, 0.05, 0.3)
PAGE_RECORDS: Final = (1, 3, 20)
PAGE_KEYS: Final = (2, 5, 100)

EVIDENCE: Final = (
    "conditional appends",
    "appends of several keys",
    "deleted keys",
    "conflicts",
    "found keys",
    "absent keys",
    "awaited changes",
)
"""A history that lacks any of these proves too little."""


def record_of(change: Change) -> tuple[bytes, bytes | None, list[tuple[str, bytes]]]:
    """Return the key, the value and the headers. A tombstone has its name in a header."""
    key, name = change.key.encode(), change.name.encode()
    return (key, None, [("name", name)]) if change.deletes else (key, name, [])


def entry_of(record: Record | KeyRecord | ConsumerRecord) -> Entry:
    """The reverse of :func:`record_of`."""
    key, name = record.key, record.value or record.headers[0][1]
    assert key is not None, record
    assert name is not None, record
    return Entry(record.offset, Change(key.decode(), name.decode(), record.value is None))


class Recorder:
    """The histories of one topic's partitions."""

    def __init__(
        self,
        partitions: int,
        random: Random,
        now_us: Callable[[], int],
        log_start: Callable[[int], tuple[int, int]] = lambda _: (0, 0),
    ) -> None:
        """``log_start`` returns the lowest and highest offset at which a partition may start."""
        self.random: Final = random
        self.now_us: Final = now_us
        self.histories: Final = [PartitionHistory() for _ in range(partitions)]
        self.counts: Final = Counter[str]()
        keys = (f"key{number}" for number in range(KEYS_PER_PARTITION * partitions))
        self.partition_of: Final = {
            key: partition_for_key(key.encode(), partitions) for key in keys
        }
        self._log_start = log_start
        self._names = count()

    def draw_key(self, partition: int | None = None) -> str:
        """Return a key, most often one of the first."""
        keys = [key for key, number in self.partition_of.items() if partition in (None, number)]
        return keys[int(len(keys) * self.random.random() ** 3)]

    def draw_change(self, key: str) -> Change:
        """Return a new value or a deletion."""
        return Change(key, f"v{next(self._names)}", self.random.random() < DELETIONS)

    def call(self, key: str) -> Timed:
        """Return the beginning of an operation, for :meth:`observe`."""
        return Timed(called=self.now_us(), start_min=self._log_start(self.partition_of[key])[0])

    def observe(self, call: Timed, read: Conflict | Get | Wait | Page | Listed) -> None:
        """Record a response that has just arrived."""
        self._returned(read.key, self._add(read.key, call, read))

    def begin(self, changes: Sequence[Change], conditions: Mapping[str, int]) -> Write:
        """Record a write, whose outcome is unknown so far."""
        write = Write(changes=list(changes), conditions=dict(conditions))
        return self._add(changes[0].key, self.call(changes[0].key), write)

    def acknowledge(self, write: Write, offset: int) -> None:
        """Record that a write is committed."""
        write.outcome, write.offset = Outcome.WRITTEN, offset
        self._returned(write.changes[0].key, write)
        self.counts["conditional appends"] += bool(write.conditions)
        self.counts["appends of several keys"] += len(write.conditions) > 1
        self.counts["deleted keys"] += sum(each.deletes for each in write.changes)

    def finish(self, partition: int, log: Sequence[Entry]) -> PartitionHistory:
        """Return a complete history."""
        history = self.histories[partition]
        history.log = list(log)
        for operation in history.operations:
            if operation.returned == NEVER:
                operation.start_max = self._log_start(partition)[1]
        return history

    def _add[OperationT: Operation](
        self, key: str, call: Timed, operation: OperationT
    ) -> OperationT:
        operation.called, operation.start_min = call.called, call.start_min
        self.histories[self.partition_of[key]].operations.append(operation)
        return operation

    def _returned(self, key: str, operation: Operation) -> None:
        operation.returned = self.now_us()
        operation.start_max = self._log_start(self.partition_of[key])[1]


class KeyUser:
    """Its conditions and waits use the offsets that it saw last."""

    def __init__(
        self,
        recorder: Recorder,
        keys: Keys,
        *,
        has_history: bool,
        keys_max: int = 3,
        follows_deletions: bool = False,
    ) -> None:
        """``keys_max`` limits the keys of an append or a wait.

        With ``follows_deletions``, a wait may be for what follows a tombstone, which must stay.
        """
        self._recorder = recorder
        self._random = recorder.random
        self._keys = keys
        self._has_history = has_history
        self._keys_max = keys_max
        self._follows_deletions = follows_deletions
        self._offsets = dict.fromkeys(recorder.partition_of, NO_OFFSET)
        self._deletions: dict[str, int] = {}

    async def step(self, *, only_reads: bool = False) -> None:
        """Make a random request; raise only errors that no fault excuses."""
        random, recorder = self._random, self._recorder
        key, size = recorder.draw_key(), random.choice((1, random.randint(1, self._keys_max)))
        with suppress(RetriableError, OutcomeUnknownError):
            match random.randrange(3 if only_reads else 9):
                case 0 if self._has_history:
                    await self.read_history(key)
                case 0 | 1:
                    await self.get(random.sample(list(self._offsets), random.randint(1, 6)))
                case 2:
                    await self.get([key])
                case 3:
                    keys = [recorder.draw_key() for _ in range(size)]
                    await self.wait(keys, random.choice(WAITS_S))
                case kind:
                    keys = [recorder.draw_key(recorder.partition_of[key]) for _ in range(size)]
                    if kind % 2:
                        await self.get(keys)
                    changes = list(map(recorder.draw_change, keys[: random.randint(1, size)]))
                    await self.append(changes, random.choice((keys, keys, keys, keys[1:])))

    async def get(self, keys: Sequence[str]) -> None:
        """Read the last records of keys."""
        calls = list(map(self._recorder.call, keys))
        for key, call, record in zip(keys, calls, await self._keys.get_many(keys), strict=True):
            self._recorder.observe(call, Get(key=key, found=self._seen(key, record)))
            self._recorder.counts["absent keys" if record is None else "found keys"] += 1

    async def wait(self, keys: Sequence[str], timeout_s: float) -> bool:
        """Wait for a change of any key; return whether there was one."""
        recorder = self._recorder
        after = {
            key: max(self._offsets[key], self._deletions.pop(key, NO_OFFSET))
            for key in dict.fromkeys(keys)
        }
        calls = {key: recorder.call(key) for key in keys}
        try:
            changed = await self._keys.wait_any(after, timeout=timeout_s)
        except TimeoutError:
            for key, call in calls.items():
                # Later, the client may have given up without any response.
                if recorder.now_us() - call.called < 900 * ATTEMPT_MAX_MS:
                    recorder.observe(call, Wait(key=key, after=after[key], has_changed=False))
            return False
        for key, record in changed.items():
            wait = Wait(key=key, after=after[key], has_changed=True, found=self._seen(key, record))
            recorder.observe(calls[key], wait)
            recorder.counts["awaited changes"] += 1
        return True

    async def read_history(self, key: str) -> None:
        """Read a random page of a key's history."""
        random, end_offset = self._random, max(0, *self._offsets.values())
        after, before = (random.choice((None, None, random.randint(0, end_offset))) for _ in "ab")
        limit, newest_first = random.choice(PAGE_RECORDS), random.choice((False, True))
        call = self._recorder.call(key)
        records = await self._keys.history(
            key, after=after, before=before, newest_first=newest_first, limit=limit
        )
        page = Page(
            key=key,
            after=NO_OFFSET if after is None else after,
            before=NEVER if before is None else before,
            newest_first=newest_first,
            entries=list(map(entry_of, records)),
            has_more=len(records) == limit,
        )
        self._recorder.observe(call, page)
        self._recorder.counts["pages of history"] += bool(records)

    async def list_keys(self) -> None:
        """Read all pages of a listing."""
        recorder, limit = self._recorder, self._random.choice(PAGE_KEYS)
        calls = {key: recorder.call(key) for key in recorder.partition_of}
        pages = [await self._keys.list_keys(limit=limit)]
        while pages[-1].cursor:
            pages.append(await self._keys.list_keys(cursor=pages[-1].cursor, limit=limit))
        listed = [key.decode() for page in pages for key in page.keys]
        if len(calls.keys() & listed) < len(listed) or any(len(p.keys) > limit for p in pages):
            raise Violation("ListedOnce", f"a listing with a limit of {limit} has {pages}")
        for key, call in calls.items():
            recorder.observe(call, Listed(key=key, is_listed=key in listed))
        recorder.counts["listings of several pages"] += len(pages) > 1

    async def append(self, changes: Sequence[Change], unchanged: Sequence[str]) -> None:
        """Append if certain keys have not changed. A conflict is not raised."""
        recorder = self._recorder
        write = recorder.begin(changes, {key: self._offsets[key] for key in unchanged})
        try:
            appended = await self._keys.append_many(
                map(record_of, changes), if_offsets=write.conditions
            )
        except ConflictError as error:
            write.outcome, self._offsets[error.key] = Outcome.REJECTED, error.offset
            expected = write.conditions[error.key]
            recorder.observe(write, Conflict(key=error.key, expected=expected, offset=error.offset))
            recorder.counts["conflicts"] += 1
        except OutcomeUnknownError:
            recorder.counts["unknown outcomes"] += 1
            raise
        except RetriableError:
            write.outcome = Outcome.REJECTED
            raise
        else:
            recorder.acknowledge(write, appended.first_offset)
            for offset, change in enumerate(changes, appended.first_offset):
                self._offsets[change.key] = NO_OFFSET if change.deletes else offset
                if change.deletes and self._follows_deletions:
                    self._deletions[change.key] = offset

    def _seen(self, key: str, record: KeyRecord | None) -> Entry | None:
        self._offsets[key] = NO_OFFSET if record is None else record.offset
        return None if record is None else entry_of(record)
