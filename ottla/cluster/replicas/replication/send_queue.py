"""The order in which batches are sent to one follower.

Rounds (:mod:`ottla.cluster.replicas.rounds.sent`) go out first. This module orders all other
records: those of followers that catch up or read no rounds, large batches, and topics with write
caching.

A partition with such records waits in the *in-sync queue* or in the *catch-up queue*. A message
takes from both until it is full or the credit is used up. The in-sync queue goes first, because
producers wait for it, but part of each message is reserved for the catch-up queue. Each partition
gets one turn per message, so a busy one does not starve the others.

    changes ────────► in sync ──┐
         │                      ├──► next_response()
         └──────────► catch-up ─┘         │
                        ▲                 │ not in the page cache
                        └──── a thread ◄──┘

* Data in the page cache is read on the event loop. Other data, and batches larger than a message,
  are read on a thread (:class:`ColdReads`) while the other partitions continue.
* The largest batches are sent in pieces, one per message
  (:class:`~ottla.cluster.replicas.replication.send_progress.PiecesToSend`).
* A new high watermark is sent with the next message, whichever partitions that has records of. If
  there is none, it is sent after a delay (:class:`Updates`).
* Catching up is bulk work, in small messages
  (:mod:`ottla.cluster.replicas.replication.catch_up_slices`).
* The catch-up queue is limited by the follower's requested rate, and by this broker's rate for all
  followers together (:mod:`ottla.cluster.replicas.replication.throttle`). A replica changes queues
  when it joins or leaves the in-sync set, so producers never wait for a throttle.
* Credit is counted in bytes of batches. A message starts while the credit is positive, and may make
  it negative. So a follower's unprocessed data is bounded by its credit plus one message.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Executor
from functools import partial
from itertools import cycle, islice
from typing import Final

from ottla.cluster.replicas.replication.catch_up_slices import CatchUpSlices
from ottla.cluster.replicas.replication.follow_messages import Response
from ottla.cluster.replicas.replication.send_progress import Read, SendProgress
from ottla.cluster.replicas.replication.throttle import ByteRate
from ottla.cluster.replicas.rounds.pending import Pending
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.scheduler import Work, running_scheduler
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.limits import (
    FETCH_CREDIT_BYTES_MAX,
    FOLLOW_MESSAGE_BYTES_MAX,
    KIB,
    LOGS_PER_DIRECTORY_MAX,
)
from ottla.storage.segment.reader import LogRead
from ottla.v1.replication_pb2 import FollowedPartition

FOLLOW_TURN_BYTES_MIN: Final = 64 * KIB
"""The minimum bytes per partition in a message to a follower when many partitions have data: enough
to read efficiently.
"""

FOLLOW_PARTITIONS_PER_MESSAGE_MAX: Final = 256
"""Partitions in one message to a follower: a few milliseconds of the event loop if all must be
read.
"""

THROTTLE_WAIT_MAX_S: Final = 0.25
"""How soon a throttle that was raised or removed takes effect. At the old rate, paying for one
large batch may take hours.
"""

FOLLOW_COLD_READS_MAX: Final = 2
"""Partitions per follower whose batches are being read from disk or wait to be sent: one more than
it takes to keep the link busy. Applies to the in-sync queue and the catch-up queue separately.
"""

FOLLOW_REJECTIONS_MAX: Final = LOGS_PER_DIRECTORY_MAX
"""Rejections that may wait for a follower to read them: one for each partition that it can request.
"""

GATHER_MS_MAX: Final = 50
"""How long the next message waits for the acknowledgement of one that was less than half full.

A producer that waits for each batch does not notice: its next one comes after the acknowledgement.
Others share messages and the follower's syncs, which cost more than the bytes in them."""

UPDATES_DELAY_MS: Final = 10
"""How late a follower may learn that its records are committed, if nothing else is sent."""

ROUND_UPDATES_DELAY_MS: Final = 100
"""How late a follower may learn that records are committed which it acknowledged with a round. Such
an acknowledgement proves that it has no readers."""

CATCH_UP_PAUSE_MS: Final = 2
"""Replaces ``GATHER_MS_MAX`` after a message of the catch-up queue. A follower needs about this
long to handle that message, so the next round finds the stream empty, and is not delayed."""

CATCH_UP_BURST_MESSAGES: Final = 6
"""The number of catch-up messages after which ``GATHER_MS_MAX`` applies once. Otherwise a slower
follower would collect its whole credit in small batches, ahead of the rounds."""

_CATCH_UP_SHARE: Final = 4
"""The catch-up queue gets at least 1/N of each message."""


class Updates(Pending[SendProgress]):
    """Partitions with only a new high watermark, which waits for a message with records.

    A producer that waits for each record has usually sent its next one before the delay is over,
    and causes no second message.
    """

    def __init__(self, delay_ms: int, send: Callable[[dict[SendProgress, None]], None]) -> None:
        """``send`` gets the members once the first of them has waited for ``delay_ms``."""
        super().__init__(self._schedule)
        self._delay_s = delay_ms / 1000
        self._send = send
        self._loop = asyncio.get_running_loop()
        self._due_s = 0.0
        self._timer: asyncio.TimerHandle | None = None

    def close(self) -> None:
        """Drop the members, and stop the timer."""
        self.members.clear()
        if self._timer is not None:
            self._timer.cancel()

    def _schedule(self) -> None:
        self._due_s = self._loop.time() + self._delay_s
        if self._timer is None:
            self._timer = self._loop.call_at(self._due_s, self._expire, self._due_s)

    def _expire(self, due_s: float) -> None:
        self._timer = None
        if self.members and due_s < self._due_s:  # it was set for earlier members
            self._timer = self._loop.call_at(self._due_s, self._expire, self._due_s)
        elif self.members:
            self._send(self.members)
            self.members.clear()


class ColdReads:
    """Reads from the disk for one follower: on threads, a few partitions at a time.

    A partition keeps its slot until its batches were sent. That bounds the memory for a slow
    follower, however many partitions lag and however large the batches are. Used on the event loop.
    """

    def __init__(
        self,
        *,
        readers: Executor,
        was_read: Callable[[SendProgress], None],
        rates: Sequence[ByteRate] = (),
        bytes_max: Callable[[], int] = lambda: FOLLOW_MESSAGE_BYTES_MAX,
    ) -> None:
        """Read on the threads of ``readers``, and call ``was_read`` after each read.

        A read is sent whole, so it is no larger than ``bytes_max`` or one burst of ``rates``.
        """
        self._rates = rates
        self._bytes_max = bytes_max
        self._readers = readers
        self._was_read = was_read
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[SendProgress] = deque()
        self.slots: set[SendProgress] = set()

    def add(self, progress: SendProgress) -> None:
        """Read the next batches of a partition as soon as a slot is free."""
        self._waiting.append(progress)
        self._fill_slots()

    def release(self, progress: SendProgress) -> None:
        """Free the slot of a partition whose read was sent, or is no longer needed."""
        if progress in self.slots and not progress.is_reading:
            self.slots.discard(progress)
            self._fill_slots()

    def transfer(self, progress: SendProgress, other: ColdReads) -> None:
        """Move a partition's pending or finished read, if it has one, to ``other``."""
        if progress in self._waiting:
            self._waiting.remove(progress)
            other.add(progress)
        elif progress in self.slots:
            other.slots.add(progress)
        self.release(progress)

    def clear(self) -> None:
        """Drop the pending reads."""
        self._waiting.clear()

    def _fill_slots(self) -> None:
        while self._waiting and len(self.slots) < FOLLOW_COLD_READS_MAX:
            progress = self._waiting.popleft()
            if progress.is_removed:
                continue
            self.slots.add(progress)
            size = self._bytes_max()
            for rate in self._rates:
                size = min(size, rate.burst_bytes or size)
            progress.cold_read = may_go_unretrieved(
                self._loop.run_in_executor(
                    self._readers, partial(progress.read_cold, max_bytes=size)
                )
            )
            progress.cold_read.add_done_callback(partial(self._finished, progress))

    def _finished(self, progress: SendProgress, _reading: asyncio.Future[LogRead | None]) -> None:
        if progress.is_removed:
            self.release(progress)
        else:
            self._was_read(progress)


class SendQueue:
    """Builds the messages to one follower. Used on the event loop, with one reading task."""

    def __init__(
        self,
        *,
        send: Callable[[bytes], None],
        readers: Executor,
        failed: Callable[[SendProgress, OttlaError], None],
        catch_up_rate: ByteRate,
        slices: CatchUpSlices,
    ) -> None:
        """``send`` gets rounds and probes. Use the threads of ``readers`` for reads from the disk.

        ``catch_up_rate`` limits the catch-up queues of all followers together. ``failed`` is called
        for a partition that can no longer be sent, and must :meth:`forget` it.
        """
        self._send = send
        self._failed = failed
        self._loop = asyncio.get_running_loop()
        self._woken = asyncio.Event()
        self.changes = Pending[SendProgress](self._woken.set)
        """Partitions with new records or offsets, or whose leadership has ended."""
        self.updates = Updates(UPDATES_DELAY_MS, self._send_offsets)
        self.round_updates = Updates(ROUND_UPDATES_DELAY_MS, self._send_offsets)
        self._in_sync: dict[SendProgress, None] = {}
        self._catch_up: dict[SendProgress, None] = {}
        self._requested_rate = ByteRate()
        self._catch_up_rates = (self._requested_rate, catch_up_rate)
        # One per queue, so that a throttled queue does not keep the other from the disk.
        self._in_sync_reads = ColdReads(readers=readers, was_read=self._was_read)
        self._catch_up_reads = ColdReads(
            readers=readers,
            was_read=self._was_read,
            rates=self._catch_up_rates,
            bytes_max=slices.bytes_max,
        )
        self._slices = slices
        self._catch_up_waits_ms = cycle(
            [CATCH_UP_PAUSE_MS] * (CATCH_UP_BURST_MESSAGES - 1) + [GATHER_MS_MAX]
        )
        self._awaits_turn = False
        self._error_in_turn: Exception | None = None
        self._catch_up_needs_space = False
        """Whether the next batch of the catch-up queue did not fit into its share."""
        self._catch_up_timer: asyncio.TimerHandle | None = None
        self._offsets: dict[SendProgress, None] = {}
        """Partitions whose offsets are all sent at once; a round has only high watermarks."""
        self._ready: deque[Response | bytes] = deque()
        """The message of a bulk turn, and the rounds and probes that must not overtake it."""
        self._rejections: deque[FollowedPartition] = deque()
        self._credit_bytes = 0
        self._gather_until_s = 0.0
        self._gather_timer: asyncio.TimerHandle | None = None
        self._last_sent: SendProgress | None = None
        self._last_sent_end = 0

    def __repr__(self) -> str:
        return (
            f"<SendQueue: records of {len(self._in_sync)} in sync and {len(self._catch_up)} "
            f"catching up, offsets of {len(self._offsets)}, credit {self._credit_bytes}>"
        )

    # --- Inputs ---

    def grant(self, credit_bytes: int) -> None:
        """Allow that many more bytes; :exc:`InvalidRequestError` if it is out of range."""
        total = self._credit_bytes + credit_bytes
        if credit_bytes < 0 or total > FETCH_CREDIT_BYTES_MAX:
            raise InvalidRequestError(
                f"cannot add {credit_bytes} bytes of credit to {self._credit_bytes}; grant 0 or "
                f"more, and at most {FETCH_CREDIT_BYTES_MAX} in total"
            )
        self._credit_bytes = total
        if self._in_sync or self._catch_up:
            self._woken.set()

    @property
    def has_credit(self) -> bool:
        """Whether another message with batches may begin."""
        return self._credit_bytes > 0

    def add_round(self, message: bytes, *, size_bytes: int) -> None:
        """Send an encoded round next; it has ``size_bytes`` of parts."""
        self._credit_bytes -= size_bytes
        self.send_next(message)

    def send_next(self, message: bytes) -> None:
        """Send an encoded message even without credit: at once, unless an earlier one waits."""
        if self._ready:
            self._ready.append(message)
        else:
            self._send(message)

    def take_updates(self, first: Iterable[SendProgress]) -> dict[SendProgress, None]:
        """Return ``first``, and then the other partitions with a new high watermark."""
        taken = dict.fromkeys(first) | self.updates.members | self.round_updates.members
        self.updates.members.clear()
        self.round_updates.members.clear()
        return taken

    def limit_catch_up(self, bytes_per_second: int | None) -> None:
        """Limit the catch-up queue to this many bytes per second; ``None`` removes the limit."""
        self._requested_rate.limit(bytes_per_second, self._loop.time())
        self._woken.set()

    def _queue_changes(self) -> None:
        changed, self.changes.members = self.changes.members, {}
        for progress in changed:
            if progress.is_queued and not progress.is_catching_up:
                continue  # its turn includes everything that is new by then
            leader = progress.partition.leadership
            if leader is None or leader.awaited is not progress.awaited:
                self.reclassify(progress)
            if progress.is_queued or progress.is_removed:
                continue
            if leader is not progress.leadership or progress.has_more:
                progress.is_queued = True
                (self._catch_up if progress.is_catching_up else self._in_sync)[progress] = None
            else:
                # It may have begun with nothing to catch up on. Once it is in sync, producers wait.
                progress.is_catching_up = False
                if progress.has_updates:
                    self._offsets[progress] = None

    def reclassify(self, progress: SendProgress) -> None:
        """Change a partition's queue if its follower has joined or left the in-sync set."""
        if progress.is_removed or progress.decide_is_catching_up() == progress.is_catching_up:
            return
        reads, queue = (
            self._reads_of(progress),
            self._catch_up if progress.is_catching_up else self._in_sync,
        )
        progress.is_catching_up = not progress.is_catching_up
        reads.transfer(progress, self._reads_of(progress))
        if progress in queue:
            del queue[progress]
            self._queue(progress)

    def reject(self, rejection: FollowedPartition) -> None:
        """Send the rejection or divergence of a partition.

        Raises :exc:`InvalidRequestError` if the follower does not read its responses.
        """
        if len(self._rejections) >= FOLLOW_REJECTIONS_MAX:
            raise InvalidRequestError(
                f"{FOLLOW_REJECTIONS_MAX} responses are unread; read them before the next request"
            )
        self._rejections.append(rejection)
        self._woken.set()

    def forget(self, progress: SendProgress) -> None:
        """Stop sending a partition."""
        progress.is_removed = True
        if progress is self._last_sent:
            self._last_sent = None
        self._offsets.pop(progress, None)
        for pending in (self.changes, self.updates, self.round_updates):
            pending.members.pop(progress, None)
        self._reads_of(progress).release(progress)

    def close(self) -> None:
        """Drop everything that was not sent."""
        for queue in (self._in_sync, self._catch_up, self._in_sync_reads, self._catch_up_reads):
            queue.clear()
        self.updates.close()
        self.round_updates.close()
        self._offsets.clear()
        self._ready.clear()
        self.changes.members.clear()
        for timer in (self._catch_up_timer, self._gather_timer):
            if timer is not None:
                timer.cancel()
        self._catch_up_timer = self._gather_timer = None

    # --- Messages ---

    @property
    def is_unacknowledged(self) -> bool:
        """Whether the follower has yet to acknowledge the batches that were sent last."""
        last = self._last_sent
        return last is not None and last.fetch.fetch_offset < self._last_sent_end

    async def next_response(self) -> Response | bytes:
        """Return the next message as soon as there is something to send; a round is encoded."""
        while True:
            if self._error_in_turn is not None:
                raise self._error_in_turn
            if self._ready:
                return self._ready.popleft()
            if self._has_work() and not self._is_gathering() and (response := self._build()):
                return response
            if not self._rejections or self._gather_timer is not None:
                self._woken.clear()
                await self._woken.wait()

    def _has_work(self) -> bool:
        has_records = self.changes.members or self._in_sync or self._catch_up
        return bool(has_records or self._rejections or self._offsets)

    def _is_gathering(self) -> bool:
        """Whether to wait for the acknowledgement of the last message, so that appends gather."""
        if self.is_unacknowledged and self._loop.time() < self._gather_until_s:
            if self._gather_timer is None:
                self._gather_timer = self._loop.call_at(self._gather_until_s, self._stop_gathering)
            return True
        return False

    def acknowledged(self) -> None:
        """Record that the follower has acknowledged records, perhaps those sent last."""
        if self._gather_timer is not None and not self.is_unacknowledged:
            self._stop_gathering()

    def _stop_gathering(self) -> None:
        if self._gather_timer is not None:
            self._gather_timer.cancel()
        self._gather_timer, self._gather_until_s = None, 0.0
        self._woken.set()

    def _build_in_turn(self) -> None:
        self._awaits_turn = False
        try:
            if self._catch_up and (response := self._build(has_turn=True)):
                self._ready.append(response)
        except Exception as error:  # noqa: BLE001 -- raised in the reading task
            self._error_in_turn = error
        self._woken.set()

    def _build(self, *, has_turn: bool = False) -> Response:
        response: Response = []
        self._stop_gathering()
        while self._rejections and len(response) < FOLLOW_PARTITIONS_PER_MESSAGE_MAX:
            response.append(self._rejections.popleft())
        self._queue_changes()
        credit_bytes, catch_up_bytes = self._credit_bytes, self._catch_up_bytes()
        is_bulk = not self._in_sync
        if has_turn or not is_bulk:
            self._add_records(response, catch_up_bytes)
        elif catch_up_bytes and self.has_credit and not self._awaits_turn:
            self._awaits_turn = True
            running_scheduler().lanes[Work.BULK].queue(self._build_in_turn)
        if 0 < credit_bytes - self._credit_bytes < FOLLOW_MESSAGE_BYTES_MAX // 2:
            wait_ms = next(self._catch_up_waits_ms) if is_bulk else GATHER_MS_MAX
            self._gather_until_s = self._loop.time() + wait_ms / 1000
        self._add_offsets(self._offsets, response)
        if response:
            self._add_offsets(self.updates.members, response)
            self._add_offsets(self.round_updates.members, response)
        return response

    def _add_records(self, response: Response, catch_up_bytes: int) -> None:
        if not catch_up_bytes:
            self._take_turns(self._in_sync, response, taken=0, room=FOLLOW_MESSAGE_BYTES_MAX)
        elif self._catch_up_needs_space:
            self._catch_up_needs_space = False
            taken = self._take_turns(self._catch_up, response, taken=0, room=catch_up_bytes)
            self._spend(taken)
            self._take_turns(self._in_sync, response, taken=taken, room=FOLLOW_MESSAGE_BYTES_MAX)
        else:
            kept = FOLLOW_MESSAGE_BYTES_MAX // _CATCH_UP_SHARE if self._in_sync else 0
            room = FOLLOW_MESSAGE_BYTES_MAX - min(kept, catch_up_bytes)
            taken = self._take_turns(self._in_sync, response, taken=0, room=room)
            room = min(FOLLOW_MESSAGE_BYTES_MAX, taken + catch_up_bytes)
            total = self._take_turns(self._catch_up, response, taken=taken, room=room)
            self._spend(total - taken)

    def _spend(self, size_bytes: int) -> None:
        for rate in self._catch_up_rates:
            rate.spend(size_bytes)

    def _catch_up_bytes(self) -> int:
        """Return the bytes that the catch-up queue may send now; if none, set a timer."""
        if not self._catch_up:
            return 0
        room = self._slices.bytes_max()
        for rate in self._catch_up_rates:
            available = rate.available(self._loop.time())
            if available is None:
                continue
            if not available and self._catch_up_timer is None:
                wait_s = min(rate.wait_s(), THROTTLE_WAIT_MAX_S)
                self._catch_up_timer = self._loop.call_later(wait_s, self._resume_catch_up)
            room = min(room, available)
        return room

    def _resume_catch_up(self) -> None:
        self._catch_up_timer = None
        self._woken.set()

    def _take_turns(
        self, partitions: dict[SendProgress, None], response: Response, *, taken: int, room: int
    ) -> int:
        """Give each partition its turn until the message has ``room`` bytes.

        ``taken`` is the size of the message so far. Returns its new size.
        """
        turn_bytes = max(FOLLOW_TURN_BYTES_MIN, (room - taken) // max(1, len(partitions)))
        for progress in list(islice(partitions, FOLLOW_PARTITIONS_PER_MESSAGE_MAX - len(response))):
            if self._credit_bytes <= 0 or taken >= room:
                break
            read = self._read(progress, turn_bytes, left_bytes=room - taken, minimum_one=not taken)
            if read is None:
                del partitions[progress]
                if not progress.is_removed:
                    self._reads_of(progress).add(progress)
                continue
            size_bytes = read.size_bytes
            if size_bytes:
                progress.put(response, read)
                taken += size_bytes
                self._credit_bytes -= size_bytes
                self._last_sent, self._last_sent_end = progress, progress.next_offset
                if progress.is_catching_up:
                    self._slices.sent(progress)
            if not progress.holds_read:
                self._reads_of(progress).release(progress)
            has_more = progress.has_more
            if has_more and not size_bytes:  # it does not fit, and stays first for the next message
                self._catch_up_needs_space = partitions is self._catch_up
                break
            del partitions[progress]
            if has_more:
                partitions[progress] = None
            else:
                progress.is_queued = progress.is_catching_up = False
        return taken

    def _read(
        self, progress: SendProgress, turn_bytes: int, *, left_bytes: int, minimum_one: bool
    ) -> Read | None:
        """Read for one turn; ``None`` if the partition is removed, or needs the disk."""
        if progress.is_removed:
            return None
        try:
            read = progress.read(max_bytes=min(turn_bytes, left_bytes), minimum_one=minimum_one)
            if turn_bytes < left_bytes and read is not None and not read.size_bytes:
                # Its next batch is larger than a turn: no reason to send half a message.
                return progress.read(max_bytes=left_bytes, minimum_one=False)
        except OttlaError as error:
            self._failed(progress, error)
            return None
        return read

    def _reads_of(self, progress: SendProgress) -> ColdReads:
        return self._catch_up_reads if progress.is_catching_up else self._in_sync_reads

    def _was_read(self, progress: SendProgress) -> None:
        self.reclassify(progress)
        self._queue(progress)

    def _queue(self, progress: SendProgress) -> None:
        progress.is_queued = True
        queue = self._catch_up if progress.is_catching_up else self._in_sync
        queue[progress] = None
        self._woken.set()

    # --- Offsets without records ---

    def _send_offsets(self, partitions: dict[SendProgress, None]) -> None:
        self._offsets |= partitions
        self._woken.set()

    def _add_offsets(self, partitions: dict[SendProgress, None], response: Response) -> None:
        while partitions and len(response) < FOLLOW_PARTITIONS_PER_MESSAGE_MAX:
            progress = next(iter(partitions))
            del partitions[progress]
            if not progress.is_queued and progress.has_updates:
                progress.put(response, None)
