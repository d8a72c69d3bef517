"""Takes one channel's tasks from its queues, in the relay.

Each priority step of each queue is a *source* with its own share consumer. All sources may fill the
channel's free places, so that none waits for another. The best of the records that arrive go to
the worker, and the rest are returned if no place becomes free soon. Before a record overtakes a
better source, that source's leader is asked whether it is empty.

When the leader changes, a lock is in doubt until it is reclaimed, and may be lost. The worker is
told, so that it can withdraw a task that has not started. If a lost record arrives here again, its
new lock goes to the task that the worker still has, or it is accepted if the worker has done so.
"""

import asyncio
import itertools
import logging
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from ottla.celery import frames
from ottla.celery._internal.operations import Operations, is_transient
from ottla.client.job_origins import origin_of_delivery
from ottla.client.tasks import ClientTasks
from ottla.client.worker.consumer import ShareConsumer
from ottla.client.worker.delivery import ACCEPTED, RETURNED, Delivery, Outcome
from ottla.common.runtime.cache import Cache
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import OttlaError, RequestTimedOutError

ACCEPTED_MAX: Final = 20_000
"""Accepted records that are remembered: far more than can be unconfirmed when a leader fails."""

_TICK_S: Final = 0.1
"""How often locks are checked. A surplus record is returned at its second tick."""

_DISCOVERY_S: Final = 1
"""The least time between two looks for priority steps that senders have created."""

_PATIENCE_S: Final = 5
"""How long a better source that is unavailable, or delivers nothing, may block the others."""

_STUCK_S: Final = 60
"""How long such a source is then overtaken, unless it delivers."""

_RecordId = tuple[str, int, int, bytes, int, int]
"""Topic, partition and offset; then the topic's id, the leader epoch and a hash of the value.

Offsets are reused after an unclean election, a restore, or the deletion of a topic. The value alone
does not distinguish the records, because equal messages have equal bytes.
"""


@dataclass(slots=True, eq=False)
class _Source:
    queue: str
    step: int
    topic: str
    consumer: ShareConsumer = field(init=False)
    ready: deque[Delivery] = field(default_factory=deque)
    handed: int = 0
    """Locked records that the worker has."""
    extra: int = 0
    """Records to take even without a free place: for a ``Get``, or to regain lost locks."""
    turn: int = 0
    awaited_since_s: float | None = None
    stuck_until_s: float = 0


@dataclass(slots=True, eq=False)
class _Handed:
    source: _Source
    record_id: _RecordId
    delivery: Delivery | None
    """The record's delivery; ``None`` while its lock is lost."""
    is_in_doubt: bool = False
    is_running: bool = False
    """Whether it is a task without ``acks_late``, which is settled only at its end."""


class Intake:
    """Takes one channel's tasks from its queues. It belongs to the running event loop."""

    def __init__(
        self,
        operations: Operations,
        send: Callable[..., None],
        *,
        new_consumer: Callable[..., ShareConsumer] = ShareConsumer,
    ) -> None:
        self._operations = operations
        self._send = send
        self._new_consumer = new_consumer
        self._loop = asyncio.get_running_loop()
        self._sources: list[_Source] = []
        self._opened: dict[str, asyncio.Task[None]] = {}
        self._active: list[str] = []
        self._prefetch = 0
        self._tags = itertools.count(1)
        self._handed: dict[int, _Handed] = {}
        self._outlasting: set[int] = set()
        """Running tasks that the worker has acknowledged, and that so take no place."""
        self._run_ended = asyncio.Event()
        self._tag_of: dict[_RecordId, int] = {}
        self._accepted: Cache[_RecordId, bool] = Cache(ACCEPTED_MAX)
        self._changed = asyncio.Event()
        self._arrived = asyncio.Event()
        self._tasks = ClientTasks("relay", self._failed)
        self._tasks.spawn(self._dispatch())
        self._tasks.spawn(self._watch())
        self._tasks.spawn(self._discover_steps())

    def consume(self, queue: str) -> None:
        """Start or resume to take a queue's tasks."""
        if queue not in self._active:
            self._active.append(queue)
        self._open(queue)
        self._changed.set()

    def cancel(self, queue: str) -> None:
        """Take no more tasks of a queue."""
        with suppress(ValueError):
            self._active.remove(queue)
        self._changed.set()

    def set_prefetch(self, count: int) -> None:
        """Let the worker have this many unsettled tasks."""
        self._prefetch = count
        self._changed.set()

    def get(self, queue: str) -> None:
        """Respond with one task of a queue, if it has any."""
        self._tasks.spawn(self._get(queue))

    def start_run(self, tag: int) -> None:
        """Keep a task's job until :meth:`end_run`, and forbid its retry."""
        if (handed := self._handed.get(tag)) is not None:
            handed.is_running = True
            if handed.delivery is not None:
                handed.source.consumer.forbid_retry(handed.delivery)
            self._changed.set()

    def end_run(self, tag: int, outcome: Outcome) -> None:
        """Settle the job of such a task."""
        self._outlasting.discard(tag)
        self._settle(tag, outcome)
        self._run_ended.set()

    def settle(self, tag: int, outcome: Outcome) -> None:
        """Acknowledge a task."""
        if tag in self._handed and self._handed[tag].is_running:
            self._outlasting.add(tag)
            self._changed.set()
        else:
            self._settle(tag, outcome)

    def _settle(self, tag: int, outcome: Outcome) -> None:
        if (handed := self._handed.pop(tag, None)) is None:
            return
        del self._tag_of[handed.record_id]
        if outcome is ACCEPTED:
            self._accepted.put(handed.record_id, value=True)
        source, is_locked = handed.source, False
        if handed.delivery is not None:
            source.handed -= 1
            is_locked = source.consumer.settle(handed.delivery, outcome)
        if not is_locked and outcome is not RETURNED:
            fate = (
                "it may be a dead letter" if handed.is_running else "another worker may repeat it"
            )
            text = f"a task of queue {source.queue} lost its lock, so {fate}"
            self._send(frames.Log(logging.WARNING, text))
        self._changed.set()

    def keep_only_runs(self, outcome: Outcome) -> bool:
        """Take no more tasks, and settle the worker's; return whether some are still running."""
        self._active.clear()
        for tag in list(self._handed):
            self.settle(tag, outcome)
        return bool(self._outlasting)

    async def stop(self, outcome: Outcome) -> None:
        """Settle the worker's tasks, wait for the running ones, return the others, disconnect."""
        while self.keep_only_runs(outcome):
            self._run_ended.clear()
            await self._run_ended.wait()
        self._tasks.cancel()
        for source in self._sources:
            self._return_surplus(source)
            source.consumer.set_capacity(0)
        await self._tasks.wait()
        for source in self._sources:
            self._return_surplus(source)
        await asyncio.gather(*(source.consumer.stop() for source in self._sources))

    # --- Sources --------------------------------------------------------------------------------

    def _open(self, queue: str) -> asyncio.Task[None]:
        if queue not in self._opened:
            self._opened[queue] = self._tasks.spawn(self._open_first_step(queue))
        return self._opened[queue]

    async def _open_first_step(self, queue: str) -> None:
        await self._operations.connect()
        topics = self._operations.topics
        first = await topics.of_queue(queue)
        await self._add_sources(queue, await topics.existing(queue) | {0: first})

    async def _discover_steps(self) -> None:
        """Add the priority steps that senders create. One watch covers all queues."""
        while True:
            await asyncio.sleep(_DISCOVERY_S)
            if not (missing := self._missing_steps()):
                continue
            topics = self._operations.topics
            creation = self._tasks.spawn(topics.wait_for_any(missing))
            while not creation.done() and missing == self._missing_steps():
                await asyncio.wait([creation], timeout=_DISCOVERY_S)
            creation.cancel()
            for queue in {queue for queue, _ in self._missing_steps()}:
                found: dict[int, str] = {}
                with suppress(OttlaError):  # the consumers report an unavailable cluster
                    found = await topics.existing(queue)
                await self._add_sources(queue, found)

    def _missing_steps(self) -> set[tuple[str, int]]:
        """Return the steps without a source, of the queues that are open and consumed."""
        present = {(each.queue, each.step) for each in self._sources}
        queues = (queue for queue in self._active if (queue, 0) in present)
        return set(itertools.product(queues, self._operations.layout.steps)) - present

    async def _add_sources(self, queue: str, topics: dict[int, str]) -> None:
        settings = self._operations.settings
        present = {each.step for each in self._sources if each.queue == queue}
        new = [_Source(queue, step, topics[step]) for step in topics.keys() - present]
        for source in new:
            source.consumer = self._new_consumer(
                source.topic,
                source.topic,
                settings,
                received=lambda deliveries, source=source: self._received(source, deliveries),
                crashed=self._failed,
                creates_queue=settings.allow_auto_create_topics,
            )
        self._sources += new
        self._operations.revocations.topics.update(topics.values())
        for source in sorted(new, key=lambda source: source.step):
            await source.consumer.start()
            self._changed.set()

    def _received(self, source: _Source, deliveries: list[Delivery]) -> None:
        source.awaited_since_s, source.stuck_until_s = None, 0
        for delivery in deliveries:
            record_id = _id_of(delivery)
            if self._accepted.peek(record_id):
                source.consumer.settle(delivery, ACCEPTED)
            elif (tag := self._tag_of.get(record_id)) is not None:
                self._forget_lock(self._handed[tag])
                self._handed[tag].delivery = delivery
                if self._handed[tag].is_running:
                    source.consumer.forbid_retry(delivery)
                source.handed += 1
                source.extra = max(0, source.extra - 1)
            else:
                source.ready.append(delivery)
        self._arrived.set()
        self._changed.set()

    def _forget_lock(self, handed: _Handed) -> None:
        if handed.delivery is not None:
            handed.source.consumer.settle(handed.delivery, RETURNED)
            handed.source.handed -= 1
            handed.delivery = None

    def _return_surplus(self, source: _Source) -> None:
        source.extra = 0
        while source.ready:
            source.consumer.settle(source.ready.pop(), RETURNED)

    async def _watch(self) -> None:
        surplus: set[Delivery] = set()
        while True:
            await asyncio.sleep(_TICK_S)
            for tag, handed in self._handed.items():
                if (delivery := handed.delivery) is None:
                    continue
                if not (delivery.is_confirmed or handed.is_in_doubt):
                    self._send(frames.Lost(tag))
                handed.is_in_doubt = not delivery.is_confirmed
                if not delivery.is_locked:
                    self._forget_lock(handed)
                    handed.source.extra += 1
                    self._changed.set()
            idle = [each for each in self._sources if each.ready and not self._room(each)]
            for source in idle:
                if source.ready[0] in surplus:
                    self._return_surplus(source)
                    self._changed.set()
            surplus = {source.ready[0] for source in idle if source.ready}

    # --- Handing tasks to the worker ------------------------------------------------------------

    def _room(self, source: _Source) -> int:
        taken = len(self._handed) - len(self._outlasting)
        return max(0, self._prefetch - taken) if source.queue in self._active else 0

    def _rank(self, source: _Source) -> tuple[int, int | str]:
        match self._operations.layout.order:
            case "priority":
                return source.step, self._active.index(source.queue)
            case "sorted":
                return source.step, source.queue
        return source.step, 0

    async def _dispatch(self) -> None:
        while True:
            await self._changed.wait()
            self._changed.clear()
            empty: set[_Source] = set()
            while unknown := self._hand_over(empty):
                waiting = await asyncio.gather(*map(self._is_worth_waiting_for, unknown))
                if any(waiting):
                    self._loop.call_later(_TICK_S, self._changed.set)
                    break
                empty.update(unknown)

    def _hand_over(self, empty: set[_Source]) -> list[_Source]:
        """Fill the free places; stop at better sources that are not known to be empty."""
        tasks: list[frames.Task] = []
        unknown: list[_Source] = []
        while not unknown:
            wanted = [source for source in self._sources if self._room(source)]
            if not (ready := [source for source in wanted if source.ready]):
                break
            best = min(ready, key=lambda source: (self._rank(source), source.turn))
            rank = self._rank(best)
            unknown = [each for each in wanted if self._rank(each) < rank and each not in empty]
            if not unknown and (task := self._take(best)):
                tasks.append(task)
        self._send(*tasks)
        self._set_capacities()
        return unknown

    def _set_capacities(self) -> None:
        for source in self._sources:
            if not (room := self._room(source)):
                source.awaited_since_s = None
            source.consumer.set_capacity(source.handed + room + source.extra)
            source.consumer.send()

    def _take(self, source: _Source) -> frames.Task | None:
        delivery = source.ready.popleft()
        record_id = _id_of(delivery)
        if not delivery.is_confirmed or record_id in self._tag_of:
            source.consumer.settle(delivery, RETURNED)
            return None
        source.turn = self._tag_of[record_id] = tag = next(self._tags)
        source.handed += 1
        self._handed[tag] = _Handed(source, record_id, delivery)
        value, origin = delivery.record.value or b"", origin_of_delivery(delivery)
        return frames.Task(tag, source.queue, value, delivery.attempt, origin)

    async def _has_waiting(self, source: _Source) -> bool:
        partitions = await self._operations.topics.partitions([source.topic])
        return any(each.waiting for each in partitions)

    async def _is_worth_waiting_for(self, source: _Source) -> bool:
        now_s = self._loop.time()
        if now_s < source.stuck_until_s:
            return False
        source.awaited_since_s = source.awaited_since_s or now_s
        try:
            async with asyncio.timeout_at(source.awaited_since_s + _PATIENCE_S):
                if await self._has_waiting(source):
                    return True
        except OttlaError, TimeoutError:
            source.stuck_until_s = now_s + _STUCK_S
        source.awaited_since_s = None
        return False

    async def _get(self, queue: str) -> None:
        await self._open(queue)
        topics = await self._operations.topics.existing(queue)
        await self._add_sources(queue, topics)
        timeout_ms = self._operations.settings.max_block_ms
        deadline_s, task = self._loop.time() + timeout_ms / 1000, None
        sources = [each for each in self._sources if each.queue == queue]
        for source in sorted(sources, key=lambda source: source.step):
            while task is None and (
                source.ready or await self._has_waiting(source) or source.ready
            ):
                if source.ready:
                    task = self._take(source)
                    continue
                if self._loop.time() > deadline_s:
                    raise RequestTimedOutError(
                        f"queue {source.topic} has waiting messages, but delivered none within "
                        f"{timeout_ms} ms; check that its leaders are available"
                    )
                source.extra = 1
                self._set_capacities()
                self._arrived.clear()
                await wait_for_event(self._arrived, _TICK_S * 1000)
            source.extra = 0
        self._set_capacities()
        self._send(frames.Got(task))

    # --- Failures -------------------------------------------------------------------------------

    def _failed(self, error: OttlaError) -> None:
        self._send(frames.Failed(str(error), is_transient(error)))


def _id_of(delivery: Delivery) -> _RecordId:
    record, (topic_id, leader_epoch, _) = delivery.record, delivery.origin
    return *delivery.partition, record.offset, topic_id, leader_epoch, hash(record.value)
