"""A follower's call to one broker, for all partitions that it replicates from that broker.

Each partition gets a new *handle* whenever it is added to the link. Begin messages and
acknowledgements that arise in one iteration of the event loop are sent together::

    partitions ── begin, acknowledge ──► queued by handle ──► writer ──► FollowRequest
    partitions ◄── batches, offsets, rejections ── by handle ◄──────────── FollowResponse

A response is handled in the callback that receives it. A durable round is acknowledged, and a probe
is echoed, without waking the writer.

The leader sends batches within one credit for all partitions, which is replenished as they are
appended. It gets a heartbeat at least once per second. For partitions that are catching up, it
sends no faster than the rate that we request. It is told when our disk is full, and which key
indexes are far behind (:mod:`ottla.cluster.replicas.replication.index_report`).

A call that ends is reopened: at once if it had worked, and with backoff if it is rejected.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from itertools import chain, count, filterfalse, islice
from operator import attrgetter
from typing import Any, Final

from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.follower import Following
from ottla.cluster.replicas.partitions.sent import Sent
from ottla.cluster.replicas.replication.follow_call import FollowCall
from ottla.cluster.replicas.replication.follow_messages import (
    arrivals_of,
    decode,
    pack_acknowledgements,
    probe_of,
    records_bytes,
)
from ottla.cluster.replicas.replication.index_report import IndexReport
from ottla.cluster.replicas.replication.link_status import LinkStatus
from ottla.cluster.replicas.rounds.incoming import ReceivedRound
from ottla.cluster.replicas.rounds.messages import decode_round, is_round
from ottla.cluster.replicas.rounds.pending import Pending
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.common.runtime.backoff import Backoff
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.intervals import until_next_beat_s
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.administration import LinkFailure
from ottla.model.errors import OffsetOutOfRangeError, OttlaError, StorageError, error_for
from ottla.model.ids import BrokerId, LeaderEpoch, Offset
from ottla.model.limits import FOLLOW_CREDIT_BYTES, PARTITIONS_PER_REQUEST_MAX
from ottla.model.producers import EncodedProducers
from ottla.replication.follower import (
    Begin,
    LeaderDiverged,
    LeaderOutOfRange,
    LinkClosed,
    LinkOpened,
)
from ottla.v1.replication_pb2 import (
    FollowedPartition,
    FollowerIdentity,
    FollowPartition,
    FollowRequest,
)

FOLLOW_ALIVE_INTERVAL_MS: Final = 1_000
"""The longest interval between two heartbeats of a follower."""

FOLLOW_ALIVES_PER_LAG_TIME_MIN: Final = 3
"""The minimum number of follower heartbeats per ``replica.lag.time.max.ms``. A leader drops a
follower that sent none in that time; one or two may be late, and clocks differ.
"""

FOLLOW_REDIAL_MIN_MS: Final = 50
"""The first delay before a follower reconnects to a leader that ended the call."""

FOLLOW_REDIAL_MAX_MS: Final = 1_000
"""The longest delay before a follower reconnects to a leader that ended the call; the delay
doubles. While the leader is unreachable, the dialer's own backoff applies.
"""

LINK_ENDED: Final = Event("replica.link_closed", Severity.WARNING)

_NO_EPOCH: Final = -1
_ANY_RATE: Final = 0
_HANDLE_OF: Final = attrgetter("handle")
_ACKNOWLEDGEMENT_OF: Final = attrgetter("acknowledgement")


Dial = Callable[[LinkStatus], Awaitable[tuple[FollowCall, FollowerIdentity]]]
"""Waits until a link's leader is reachable, however long that takes, and calls it."""


class FollowLink:
    """A follower's call to one leading broker. Its owner runs :meth:`run` as a task."""

    def __init__(
        self,
        leader: BrokerId,
        *,
        dial: Dial,
        clock: Clock,
        rounds: Rounds,
        directory: DataDirectory,
        catch_up_rate: Callable[[], int | None],
        lag_time_max_ms: int,
        indexes: IndexReport,
    ) -> None:
        """Replicate the added partitions from ``leader``, and pass its rounds to ``rounds``.

        ``catch_up_rate`` returns the bytes per second for replicas that are not in sync, or
        ``None`` for no limit. A leader waits ``lag_time_max_ms`` for a heartbeat.
        """
        self.leader: Final = leader
        self._status = LinkStatus(leader)
        self._dial = dial
        self._clock = clock
        self._rounds = rounds
        self._directory = directory
        self._indexes = indexes
        self._catch_up_rate = catch_up_rate
        self._alive_interval_ms = min(
            FOLLOW_ALIVE_INTERVAL_MS, lag_time_max_ms // FOLLOW_ALIVES_PER_LAG_TIME_MIN
        )
        self._rate: int | None = None
        self._rate_is_sent = True
        self._rejected_uses = 0
        self._followings: dict[int, Following] = {}
        self._new_handles = count(1)
        self._call: FollowCall | None = None
        self._begins: dict[Following, Begin] = {}
        self._begun: set[int] = set()
        self._ends: list[int] = []
        self._credit_bytes = 0
        self._taken_bytes = 0
        self._identity: FollowerIdentity | None = None
        self._alive = False
        self._served = False
        self.broken_at_s: float | None = None
        """When a working call broke, unless it was replaced; by the event loop's clock."""
        self._wake = asyncio.Event()
        self._restart = asyncio.Event()
        self.acknowledgements = Pending[Following](self._wake.set)

    def __repr__(self) -> str:
        state = "open" if self._call is not None else "closed"
        return f"<FollowLink to {self.leader}: {state}, {len(self._followings)} partitions>"

    # --- Partitions ---

    @property
    def is_empty(self) -> bool:
        """Whether the link has no partitions."""
        return not self._followings

    @property
    def is_catching_up(self) -> bool:
        """Whether one of the link's replicas is not in sync."""
        return not all(following.is_in_sync for following in self._followings.values())

    @property
    def failure(self) -> LinkFailure | None:
        """Why the link has not worked for some time, or not on the replication port."""
        of_link, of_port = self._status.of_link, self._status.of_port
        if of_link.is_lasting and not self._served:
            return LinkFailure(leader_id=self.leader, reason=of_link.reason, stops_replication=True)
        if of_port.is_lasting:
            return LinkFailure(
                leader_id=self.leader, reason=of_port.reason, stops_replication=False
            )
        return None

    def add(self, following: Following) -> None:
        """Start replicating a partition."""
        following.handle = next(self._new_handles)
        self._followings[following.handle] = following
        self._indexes.add(following)
        following.call = self
        if self._call is not None:
            following.step(LinkOpened())

    def remove(self, following: Following) -> None:
        """Stop replicating a partition."""
        handle = following.handle
        del self._followings[handle]
        self._indexes.remove(following)
        following.call = None
        self._begins.pop(following, None)
        self.acknowledgements.members.pop(following, None)
        if handle in self._begun:
            self._begun.discard(handle)
            self._ends.append(handle)
            self._wake.set()

    def begin(self, following: Following, effect: Begin) -> None:
        """Request a partition; earlier requests and responses for it become obsolete."""
        self._begins[following] = effect
        self.acknowledgements.members.pop(following, None)
        self._wake.set()

    # --- Start and end ---

    async def run(self) -> None:
        """Call the leader, and reconnect whenever the call ends, until cancelled."""
        backoff = Backoff(FOLLOW_REDIAL_MIN_MS, FOLLOW_REDIAL_MAX_MS)
        while True:
            self._served = False
            self._restart.clear()
            try:
                await _until_one_ends(self._call_once(), self._restarted())
            except OttlaError as error:
                if self._served:
                    self.broken_at_s = asyncio.get_running_loop().time()
                self._status.of_link.note(str(error))
                emit(LINK_ENDED, leader=self.leader, reason=str(error))
            if self._served:
                self._status.of_link.end()
            if self._served or self._restart.is_set():
                backoff.succeeded()
            await backoff.pause()

    def restart(self) -> None:
        """End the call, and reconnect."""
        self._restart.set()

    def rate_changed(self) -> None:
        """Send the catch-up rate to the leader's broker if it has changed."""
        rate = self._catch_up_rate()
        if rate != self._rate:
            self._rate = rate
            self._rate_is_sent = False
            self._wake.set()

    async def _restarted(self) -> None:
        await self._restart.wait()

    async def _call_once(self) -> None:
        """Call the leader, and replicate until the call ends; raises the reason."""
        call, self._identity = await self._dial(self._status)
        self._opened(call)
        try:
            receiving = call.receive(partial(self._handle, call))
            await _until_one_ends(receiving, self._write(call), self._send_heartbeats())
        finally:
            call.cancel()
            self._closed()

    def _opened(self, call: FollowCall) -> None:
        self._call = call
        self.broken_at_s = None
        self._begins.clear()
        self.acknowledgements.members.clear()
        self._begun.clear()
        self._ends.clear()
        self._indexes.call_opened()
        self._taken_bytes = 0
        self._credit_bytes = FOLLOW_CREDIT_BYTES
        self._rate = self._catch_up_rate()
        self._rate_is_sent = self._rate is None  # a new call has no limit
        self._report_space()
        self._wake.set()
        for following in list(self._followings.values()):
            following.step(LinkOpened())

    def _closed(self) -> None:
        self._call = None
        for following in list(self._followings.values()):
            following.step(LinkClosed())

    async def _send_heartbeats(self) -> None:
        while True:
            await asyncio.sleep(until_next_beat_s(self._alive_interval_ms))
            self._alive = True
            self._report_space()
            self._wake.set()

    def _report_space(self) -> None:
        if (rejected_uses := self._directory.rejected_uses) != self._rejected_uses:
            self._rejected_uses = rejected_uses
            self._wake.set()

    # --- Requests ---

    async def _write(self, call: FollowCall) -> None:
        while True:
            await self._wake.wait()
            await call.writable()
            self._wake.clear()
            self._send(call, FollowRequest())
            await asyncio.sleep(0)  # Thousands of partitions take several messages.

    def _send(self, call: FollowCall, request: FollowRequest) -> None:
        """Send ``request``, with everything else that the leader has yet to learn."""
        if self._credit_bytes or self._alive:
            request.credit_bytes, request.alive = self._credit_bytes, self._alive
            self._credit_bytes, self._alive = 0, False
        if not self._rate_is_sent:
            request.catch_up_bytes_per_second = self._rate or _ANY_RATE
            self._rate_is_sent = True
        if self._rejected_uses:
            request.rejected_uses = self._rejected_uses
        if self._identity is not None:
            request.identity.CopyFrom(self._identity)
            request.reads_packed = request.reads_rounds = True
            self._identity = None
        if request.alive or self._begins or self.acknowledgements.members:
            self._indexes.add_to(request, chain(self._begins, self.acknowledgements.members))
        if self._begins or self._ends or self.acknowledgements.members:
            self._add_partitions(request)
        call.send(request.SerializeToString())

    def _add_partitions(self, request: FollowRequest) -> None:
        for following in list(islice(self._begins, PARTITIONS_PER_REQUEST_MAX)):
            self._begun.add(following.handle)
            request.begin.append(_requested(following, self._begins.pop(following)))
        request.end.extend(self._ends)
        self._ends.clear()
        self._add_acknowledgements(request)
        if self._begins or self.acknowledgements.members:
            self._wake.set()

    def _add_acknowledgements(self, request: FollowRequest) -> None:
        pending = self.acknowledgements.members
        ready = filterfalse(self._begins.__contains__, pending)
        due = list(islice(ready, PARTITIONS_PER_REQUEST_MAX))
        for following in due:
            del pending[following]
        handles, effects = map(_HANDLE_OF, due), map(_ACKNOWLEDGEMENT_OF, due)
        if due:
            request.packed_acknowledgements = pack_acknowledgements(handles, effects)

    # --- Responses ---

    def _handle(self, call: FollowCall, response: memoryview) -> bool:
        self._served = True
        if is_round(response):
            self._take_round(call, response)
        elif ticket := probe_of(response):
            # The echo vouches for all partitions but those in ``_ends``, which go with it.
            self._send(call, FollowRequest(echoed_probe=ticket))
        elif (arrivals := arrivals_of(response)) is not None:
            if (following := self._followings.get(arrivals.handle)) is not None:
                marks = list(zip(arrivals.end_offsets, arrivals.times_ms, strict=False))
                following.offer_arrivals(marks, arrivals.leader_epoch)
        else:
            self._take_partitions(response)
        return True

    def _take_partitions(self, response: memoryview) -> None:
        followings, now_ms, wall_ms = self._followings, self._clock.now_ms(), self._clock.wall_ms()
        entries = decode(response)
        for sent in entries:
            if sent.handle not in followings:
                continue
            if type(sent) is Sent:
                followings[sent.handle].received(sent, now_ms, wall_ms)
            else:
                _handle_rejection(followings[sent.handle], sent)  # type: ignore[arg-type]
        self._report_space()
        self._replenish_credit(records_bytes(entries))

    def _take_round(self, call: FollowCall, message: memoryview) -> None:
        number, rows, body = decode_round(message)
        received = ReceivedRound(number, body, partial(self._acknowledge_round, call))
        self._rounds.receive(received)
        has_room = self._rounds.incoming.has_room and self._is_writable(body.nbytes)
        received.distribute(rows, self._followings, has_room=has_room)
        self._replenish_credit(body.nbytes)

    def _is_writable(self, size_bytes: int) -> bool:
        try:
            self._directory.check_writable(size_bytes)
        except StorageError:
            self._report_space()
            return False  # Each partition reports it, when it appends its part.
        return True

    def _acknowledge_round(self, call: FollowCall, received: ReceivedRound) -> None:
        if call is self._call:
            request = FollowRequest(acknowledged_round=received.number)
            for handle in received.excluded:
                request.excluded.add(round=received.number, handle=handle)
            self._send(call, request)

    def _replenish_credit(self, taken_bytes: int) -> None:
        """Replenish the credit for batches that were appended or dropped, a quarter at a time."""
        self._taken_bytes += taken_bytes
        if self._taken_bytes >= FOLLOW_CREDIT_BYTES // 4:
            self._credit_bytes += self._taken_bytes
            self._taken_bytes = 0
            self._wake.set()


def _requested(following: Following, effect: Begin) -> FollowPartition:
    epoch = effect.last_fetched_epoch
    return FollowPartition(
        handle=following.handle,
        generation=effect.generation,
        topic_id=following.topic_id.bytes,
        partition=following.topic_partition.partition,
        leader_epoch=effect.leader_epoch,
        fetch_offset=effect.fetch_offset,
        last_fetched_epoch=_NO_EPOCH if epoch is None else epoch,
        durable_end_offset=min(effect.durable_end_offset, effect.fetch_offset),
        catching_up=not following.is_in_sync,
        log_start_offset=effect.log_start_offset,
        reads_arrivals=True,
    )


def _handle_rejection(following: Following, followed: FollowedPartition) -> None:
    """Handle the leader's reason for not sending a partition."""
    generation = followed.generation
    if followed.HasField("diverging"):
        epoch, end_offset = followed.diverging.epoch, followed.diverging.end_offset
        following.step(
            LeaderDiverged(
                generation=generation, epoch=LeaderEpoch(epoch), end_offset=Offset(end_offset)
            )
        )
        return
    error = error_for(followed.error.code, followed.error.message)
    if isinstance(error, OffsetOutOfRangeError):
        start_offset = Offset(followed.log_start_offset)
        producers = EncodedProducers(followed.producer_snapshot, followed.earlier_batches)
        following.step(
            LeaderOutOfRange(
                generation=generation,
                log_start_offset=start_offset,
                producers=producers if producers.snapshot else None,
            )
        )
    else:
        following.rejected(error, generation=generation)


async def _until_one_ends(*work: Coroutine[Any, Any, object]) -> None:
    """Run all until one returns or raises, then stop the others; raise what it raised."""
    tasks = [may_go_unretrieved(asyncio.create_task(one)) for one in work]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
    for task in done:
        task.result()
