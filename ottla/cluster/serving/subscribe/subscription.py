"""What all subscriptions have in common: they deliver on demand, in turns, and end with an error.

Nothing is prepared for a client that does not ask, so a slow subscriber delays only itself.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine, Hashable, Sequence
from typing import Final

from msgspec import Struct, field

from ottla.cluster.api.access import CALLER
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import QuotasService
from ottla.cluster.api.subscribe import (
    DELIVERY_BYTES_MAX,
    DELIVERY_RECORDS_MAX,
    Acknowledgements,
    DeliveredRecords,
    Delivery,
    FromTime,
    SubscribeRequest,
)
from ottla.cluster.serving.subscribe.calls import FindOffset
from ottla.cluster.serving.subscribe.decoding import Decoder
from ottla.cluster.serving.subscribe.feeds import Feeds
from ottla.cluster.serving.subscribe.ledger import LedgerBudget
from ottla.cluster.serving.subscribe.peers import Peers
from ottla.cluster.serving.subscribe.queue_setup import QueueSetup
from ottla.common.record.packed import RECORD_OVERHEAD_BYTES
from ottla.common.runtime.bounded_map import for_each
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import Work, give_way, turn
from ottla.common.runtime.sharing import Recent
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.model.errors import BrokerNotAvailableError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.image import TopicImage
from ottla.model.limits import KIB, MIB

OFFSET_LOOKUPS_AT_ONCE: Final = 50
"""Partitions whose start one subscription looks up at the same time."""

LIVE_DELIVERY_BYTES_MAX: Final = 64 * KIB
"""A subscription that gets more at once is catching up, which is bulk work."""

SHARED_DELIVERIES_BYTES_MAX: Final = 1 * MIB
"""Records of deliveries that a broker keeps, with their encodings, for further subscriptions."""

_RECORD_COST_US: Final = 5


class Shared(Struct, frozen=True, kw_only=True):
    """What the subscriptions of one broker have in common."""

    metadata: MetadataCache
    peers: Peers
    feeds: Feeds
    decoder: Decoder
    tasks: TaskSupervisor
    clock: Clock
    quotas: QuotasService
    queues: QueueSetup
    ledgers: LedgerBudget
    ended: Callable[[BaseSubscription], None]
    deliveries: Recent[Hashable, Delivery] = field(
        default_factory=lambda: Recent(SHARED_DELIVERIES_BYTES_MAX)
    )


class Throttle:
    """The caller's quotas for fetching a topic, and for request time."""

    def __init__(self, quotas: QuotasService, request: SubscribeRequest) -> None:
        self._quotas = quotas
        self._names = CALLER.get().principal.removeprefix("User:"), request.client_id
        self._topic = request.topic

    async def wait(self, max_bytes: int) -> int:
        """Wait until the client is within its quotas; return how many bytes to deliver then."""
        if not self._quotas.has_quotas:
            return max_bytes
        rate = self._quotas.consumer_rate(*self._names, [self._topic])
        rates = [each for each in (rate, self._quotas.time_rate(*self._names)) if each is not None]
        if wait_ms := max((each.wait_ms() for each in rates), default=0):
            await asyncio.sleep(wait_ms / 1000)
        return max_bytes if rate is None else min(max_bytes, rate.portion_bytes)

    def spend(self, delivery: Delivery) -> None:
        """Count a delivery. Decoding is shared, so its time is estimated."""
        if not (self._quotas.has_quotas and delivery.parts):
            return
        count = delivery.record_count
        if (rate := self._quotas.consumer_rate(*self._names, [self._topic])) is not None:
            size_bytes = sum(part.records.size_bytes() for part in delivery.parts)
            rate.spend([(self._topic, size_bytes - count * (RECORD_OVERHEAD_BYTES - 10))])
        if (time_rate := self._quotas.time_rate(*self._names)) is not None:
            time_rate.spend(count * _RECORD_COST_US)


class BaseSubscription(ABC):
    """An open subscription, which is created in its caller's context.

    It implements :class:`~ottla.cluster.api.subscribe.Subscription`.
    """

    def __init__(self, shared: Shared, request: SubscribeRequest, topic: TopicImage) -> None:
        self.request: Final = request
        self.caller: Final = CALLER.get()
        self.topic = topic
        self.opened_at_ms: Final = shared.clock.now_ms()
        self.failure: OttlaError | None = None
        self.is_receiving = False
        self._shared = shared
        self._throttle = Throttle(shared.quotas, request)
        self._woken: asyncio.Future[None] | None = None
        self._tasks: dict[asyncio.Task[None], None] = {}
        self._is_confirmed = False
        self._wanted = 0
        self._is_behind = False
        """Whether the last delivery was large, and the subscription has not waited since."""

    @abstractmethod
    async def open(self) -> None:
        """Find the start, or join the group."""

    @abstractmethod
    def topic_changed(self, topic: TopicImage) -> None:
        """Follow new partitions and leaders."""

    @abstractmethod
    def acknowledge(self, acknowledgements: Acknowledgements) -> None:
        """Apply acknowledgements, and store them in the background."""

    @abstractmethod
    def delivery(self, parts: Sequence[DeliveredRecords] = ()) -> Delivery:
        """Return the response for the records that were just taken."""

    @abstractmethod
    def _next_bytes(self) -> int:
        """Ask for records as needed; return the size of the next one, or 0 if none is ready."""

    @abstractmethod
    def _take(self, max_records: int, max_bytes: int) -> tuple[list[DeliveredRecords], int]:
        """Return records that are ready, and their size."""

    @abstractmethod
    def _stop(self) -> None:
        """Stop reading, and begin to leave the group."""

    @abstractmethod
    def _let_go(self) -> None:
        """Keep no records that others could use."""

    def _has_news(self) -> bool:
        return False

    def wake(self) -> None:
        """Have a waiting :meth:`receive` look again."""
        if self._woken is not None and not self._woken.done():
            self._woken.set_result(None)

    def _next_wake(self) -> asyncio.Future[None]:
        """Return a future for the next :meth:`wake`; it is far smaller than an ``Event``."""
        self._woken = asyncio.get_running_loop().create_future()
        return self._woken

    async def receive(
        self,
        *,
        max_records: int = DELIVERY_RECORDS_MAX,
        max_bytes: int = DELIVERY_BYTES_MAX,
        reservation: Reservation | None = None,
    ) -> Delivery:
        """Wait for the next delivery. The first comes at once, with a position but no records."""
        if not self._is_confirmed:
            self._is_confirmed = True
            return self.delivery()
        max_bytes = await self._throttle.wait(max_bytes)
        delivery = await self.deliver(max_records, max_bytes, reservation)
        self._throttle.spend(delivery)
        return delivery

    async def deliver(
        self, max_records: int, max_bytes: int, reservation: Reservation | None
    ) -> Delivery:
        """Wait for records or other news, without quotas."""
        assert not self.is_receiving, "one call at a time"
        self.is_receiving, self._wanted = True, max_records
        try:
            while True:
                woken = self._next_wake()
                self.check()
                if self._next_bytes():
                    max_bytes = min(max_bytes, DELIVERY_BYTES_MAX)
                    parts, size_bytes = await self._take_in_turn(max_bytes, reservation)
                    if parts:
                        self._is_behind = size_bytes > LIVE_DELIVERY_BYTES_MAX
                        return self.delivery(parts)
                elif self._has_news():
                    return self.delivery()
                else:
                    self._is_behind = False
                    await woken
        finally:
            self.is_receiving, self._wanted = False, 0
            self._let_go()

    async def _take_in_turn(
        self, max_bytes: int, reservation: Reservation | None
    ) -> tuple[list[DeliveredRecords], int]:
        await (turn(Work.BULK) if self._is_behind else give_way(Work.READ))
        self.check()
        first_bytes = self._next_bytes()
        max_bytes = max(max_bytes, first_bytes)
        if reservation is None:
            return self._take(self._wanted, max_bytes)
        size_bytes = 0
        try:
            if reservation.available(first_bytes) < first_bytes:
                await reservation.wait(first_bytes)
                await give_way(Work.READ)
                self.check()
            held_bytes = reservation.held_bytes
            granted_bytes = held_bytes + reservation.take(max_bytes - held_bytes)
            parts, size_bytes = self._take(self._wanted, granted_bytes)
        finally:
            reservation.keep(size_bytes)
        return parts, size_bytes

    def check(self) -> None:
        """Raise what has ended the subscription."""
        if self.failure is not None:
            raise self.failure.with_traceback(None)

    def check_readable(self) -> None:
        """Raise why a partition cannot be read, so that an empty poll does not look complete."""
        return

    async def finish(self) -> None:
        """Close the subscription. With a group, store the acknowledgements and leave it."""
        self.close()

    def close(self) -> None:
        """End in the background. A second call is harmless."""
        self.end(
            SubscriptionClosedError("the subscription was closed or replaced; subscribe again")
        )

    def end(self, error: OttlaError) -> None:
        """End with an error, unless it has ended already."""
        if self.failure is None:
            self.failure = error
            for task in self._tasks:
                task.cancel()
            self._stop()
            self._shared.ended(self)
            self.wake()

    def _spawn(self, work: Coroutine[object, object, None]) -> asyncio.Task[None]:
        """Run until the subscription ends. An error of the work ends the subscription."""

        async def guarded() -> None:
            try:
                await work
            except OttlaError as error:
                self.end(error)

        task = self._shared.tasks.run("subscription", guarded())
        self._tasks[task] = None
        task.add_done_callback(self._tasks.pop)
        task.add_done_callback(lambda _: work.close())  # if it was cancelled before its start
        if self.failure is not None:
            task.cancel()
        return task

    async def _find_starts(self, partitions: Sequence[int]) -> list[int]:
        """Return the offsets of the request's time, or of the end."""
        start, name, committed = (
            self.request.start,
            self.topic.name,
            not self.request.read_uncommitted,
        )
        timestamp_ms = start.timestamp_ms if isinstance(start, FromTime) else None
        return await self._find(
            [FindOffset(TopicPartition(name, each), timestamp_ms, committed) for each in partitions]
        )

    async def _find(self, calls: Sequence[FindOffset]) -> list[int]:
        async def find(call: FindOffset) -> int:
            return (await self._shared.peers.at_leader(call.topic_partition, call)).offsets[0]

        try:
            return await for_each(calls, find, at_once=OFFSET_LOOKUPS_AT_ONCE)
        except OttlaError as error:
            raise self.failure or error from None


class SubscriptionClosedError(BrokerNotAvailableError):
    """The client itself has ended the subscription."""
