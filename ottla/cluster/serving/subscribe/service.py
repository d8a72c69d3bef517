"""Opens subscriptions, routes requests to the brokers that hold them, and ends them in time.

Rights are checked when a subscription opens, and again whenever the ACLs change. A subscription
also ends when its topic is deleted, and when this broker stops or has long been isolated.

Acknowledgements for a fenced broker are reported as expired, so their client forgets them. The
records must then be delivered again, so a broker ends its groups' subscriptions when it learns that
it was fenced.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from random import Random
from typing import Any, Final

from msgspec import Struct

from ottla.cluster.api.access import CALLER, AccessService, Caller
from ottla.cluster.api.gate import Gate
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.subscribe import (
    DELIVERY_BYTES_MAX,
    DELIVERY_RECORDS_MAX,
    POLL_WAIT_MAX_MS,
    Acknowledgements,
    DeliveredRecords,
    Delivery,
    SubscribeRequest,
)
from ottla.cluster.quorum.controller.catch_up import ATTEMPT_TIMEOUT_MS, MetadataCatchUp
from ottla.cluster.quorum.controller.lease import Lease
from ottla.cluster.serving.subscribe import calls, options
from ottla.cluster.serving.subscribe.grouped import GroupSubscription, Identity
from ottla.cluster.serving.subscribe.ordered import OrderedSubscription
from ottla.cluster.serving.subscribe.paused import PausedSubscriptions
from ottla.cluster.serving.subscribe.peers import timed
from ottla.cluster.serving.subscribe.plain import PlainSubscription
from ottla.cluster.serving.subscribe.queued import QueueSubscription
from ottla.cluster.serving.subscribe.relay import Handlers
from ottla.cluster.serving.subscribe.subscription import BaseSubscription, Shared, Throttle
from ottla.common.record import subscription_ids as ids
from ottla.common.record.packed import pack
from ottla.common.record.records import Record
from ottla.common.runtime.deadline_timer import DeadlineTimer
from ottla.common.runtime.response_memory import Reservation
from ottla.coordinator.subscription_members import member_id_of
from ottla.model import errors
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.multimap import MultiMap
from ottla.model.share_delivery import AcknowledgeType
from ottla.model.shared_map import changed_keys

SUBSCRIPTIONS_MAX: Final = 10_000
"""Open subscriptions of one broker."""

SUBSCRIBED_PARTITIONS_MAX: Final = 200_000
"""Partitions of all subscriptions' topics when they opened: some tens of megabytes."""

NEW_TOPIC_WAIT_MS: Final = 500
"""A topic that was just created at another broker reaches this one within this time."""

ISOLATION_MAX_MS: Final = 10_000
"""Subscriptions end after this long without the controller, so that clients try another broker."""

POLL_WAIT_MIN_MS: Final = 250
"""Even a poll that does not want to wait needs the time to read from the leaders."""

IDLE_TIMEOUT_DEFAULT_MS: Final = 30_000
IDLE_TIMEOUT_MAX_MS: Final = 3_600_000
"""How long a subscription that is polled may keep its partitions and records without a request."""

DRAIN_TIMEOUT_MS: Final = 2_000
"""How long a stopping broker, or a successor, waits for a subscription to leave its group."""

_CHECK_INTERVAL_MS: Final = 500


class Host(Struct, frozen=True, kw_only=True):
    """The broker that holds the subscriptions."""

    broker_id: BrokerId
    metadata: MetadataCache
    catch_up: MetadataCatchUp
    access: AccessService
    gate: Gate
    lease: Lease
    random: Random


class BrokerSubscribeService:
    """Reads from the leaders, and is a group's member on the client's behalf."""

    def __init__(
        self, host: Host, shared: Callable[[Callable[[BaseSubscription], None]], Shared]
    ) -> None:
        """``shared`` gets the function that subscriptions call when they end."""
        self._host = host
        self._shared = shared(self._ended)
        self._by_topic: MultiMap[str, BaseSubscription] = MultiMap()
        self._open: dict[BaseSubscription, int] = {}
        self._partition_count = 0
        self._grouped: dict[str, GroupSubscription[Any]] = {}
        self._polls: dict[str, tuple[asyncio.Timeout, asyncio.Event]] = {}
        self._paused = PausedSubscriptions()
        self._image = host.metadata.image
        self._timer = DeadlineTimer(self._shared.clock, self._check_broker)
        self._connected_at_ms = 0
        self._is_draining = False
        host.metadata.subscribe(self._image_changed)

    @property
    def handlers(self) -> Handlers:
        """Serve the requests that brokers route to this one."""
        return {
            calls.Poll: self._serve_poll,
            calls.Acknowledge: self._serve_acknowledge,
            calls.Unsubscribe: self._serve_unsubscribe,
        }

    # --- Opening and ending ---

    async def subscribe(self, request: SubscribeRequest) -> BaseSubscription:
        request = options.checked(request)
        self._check_rights(CALLER.get(), request)
        if request.group and request.position:
            with suppress(errors.OttlaError, TimeoutError):
                async with asyncio.timeout(DRAIN_TIMEOUT_MS / 1000):
                    await self.unsubscribe(request.position)
        with suppress(errors.RequestTimedOutError):
            await self._host.metadata.wait_for(
                lambda image: request.topic in image.topics, timeout_ms=NEW_TOPIC_WAIT_MS, what=""
            )
        subscription = self._new(request)
        try:
            await subscription.open()
        except BaseException:
            subscription.close()
            raise
        return subscription

    def _new(self, request: SubscribeRequest) -> BaseSubscription:
        host = self._host
        self._check_rights(CALLER.get(), request)
        host.gate.check()
        if self._is_draining:
            raise _stopping()
        topic = host.metadata.image.topics.get(request.topic)
        if topic is None:
            raise errors.UnknownTopicOrPartitionError(
                f"there is no topic {request.topic!r}; create it first"
            )
        if not self._has_space_for(topic):
            self._paused.clear()
        if not self._has_space_for(topic):
            raise errors.ThrottlingQuotaExceededError(
                f"this broker has reached its limit of {SUBSCRIPTIONS_MAX} subscriptions or "
                f"{SUBSCRIBED_PARTITIONS_MAX} subscribed partitions; subscribe at another broker"
            )
        subscription = self._of_kind(request, topic)
        self._open[subscription] = len(topic.partitions)
        self._partition_count += len(topic.partitions)
        self._by_topic.add(topic.name, subscription)
        self._timer.ring_by(subscription.opened_at_ms + _CHECK_INTERVAL_MS)
        return subscription

    def _has_space_for(self, topic: TopicImage) -> bool:
        count = self._partition_count + len(topic.partitions)
        return len(self._open) < SUBSCRIPTIONS_MAX and count <= SUBSCRIBED_PARTITIONS_MAX

    def _of_kind(self, request: SubscribeRequest, topic: TopicImage) -> BaseSubscription:
        if not request.group:
            return PlainSubscription(self._shared, request, topic)
        broker_id, random = self._host.broker_id, self._host.random
        epoch = self._host.metadata.image.brokers[broker_id].broker_epoch
        identity = Identity(
            ids.subscription_id_of(broker_id, random.getrandbits(64)),
            member_id_of(broker_id, epoch, random.getrandbits(64)),
        )
        kind = QueueSubscription if request.queue else OrderedSubscription
        subscription: GroupSubscription[Any] = kind(self._shared, request, topic, identity)
        self._grouped[subscription.id] = subscription
        return subscription

    def _ended(self, subscription: BaseSubscription) -> None:
        self._partition_count -= self._open.pop(subscription)
        self._by_topic.discard(subscription.topic.name, subscription)
        if isinstance(subscription, GroupSubscription):
            del self._grouped[subscription.id]

    def _check_rights(self, caller: Caller, request: SubscribeRequest) -> None:
        token = CALLER.set(caller)
        try:
            if request.group:
                self._host.access.check(Operation.READ, Resource(ResourceType.GROUP, request.group))
            self._host.access.check(Operation.READ, Resource(ResourceType.TOPIC, request.topic))
        finally:
            CALLER.reset(token)

    def _image_changed(self, image: ClusterImage) -> None:
        before, self._image = self._image, image
        if _is_fenced(before, self._host.broker_id) or _is_fenced(image, self._host.broker_id):
            for member in list(self._grouped.values()):
                member.end(_isolated())
        if image.acls is before.acls:
            concerned = self._by_topic.of(changed_keys(before.topics, image.topics))
        else:
            concerned = list(self._open)
        for subscription in concerned:
            known = subscription.topic
            topic = image.topics.get(known.name)
            try:
                if image.acls is not before.acls:
                    self._check_rights(subscription.caller, subscription.request)
            except errors.OttlaError as error:
                subscription.end(error)
                continue
            if topic is None or (topic is not known and topic.topic_id != known.topic_id):
                subscription.end(
                    errors.UnknownTopicOrPartitionError(f"topic {known.name!r} was deleted")
                )
            elif topic is not known and _may_skip_records(subscription, topic):
                subscription.end(
                    errors.BrokerNotAvailableError(
                        f"an unclean election may have lost records of topic {known.name!r}; "
                        "subscribe again to continue where its log was truncated"
                    )
                )
            elif topic is not known:
                subscription.topic_changed(topic)

    def _check_broker(self) -> None:
        now_ms, gate = self._shared.clock.now_ms(), self._host.gate
        self._paused.expire(now_ms)
        if self._host.lease.is_held:
            self._connected_at_ms = now_ms
        if gate.is_closing:
            for subscription in list(self._open):
                subscription.end(gate.refusal())
        elif now_ms - self._connected_at_ms >= ISOLATION_MAX_MS:
            for each in [one for one in self._open if now_ms - one.opened_at_ms > ISOLATION_MAX_MS]:
                each.end(_isolated())
        if self._open:
            self._timer.ring_by(now_ms + _CHECK_INTERVAL_MS)

    async def drain(self, *, waits: bool) -> None:
        """End all subscriptions, and give them a moment to commit and leave."""
        self._is_draining = True
        grouped = list(self._grouped.values())
        self._timer.stop()
        for subscription in list(self._open):
            subscription.end(_stopping())
        if waits and (leaving := [each.leaving for each in grouped if each.leaving is not None]):
            await asyncio.wait(leaving, timeout=DRAIN_TIMEOUT_MS / 1000)

    # --- Single requests ---

    async def poll(
        self,
        request: SubscribeRequest,
        *,
        max_wait_ms: int,
        max_records: int = 0,
        max_bytes: int = DELIVERY_BYTES_MAX,
        idle_timeout_ms: int = 0,
        reservation: Reservation | None = None,
    ) -> Delivery:
        # A client that specifies only the idle timeout relies on it to free its records.
        is_busy = bool(request.ack_timeout_ms) or (request.queue and not idle_timeout_ms)
        request, most = options.checked(request), DELIVERY_RECORDS_MAX
        self._check_rights(CALLER.get(), request)
        throttle = Throttle(self._shared.quotas, request)
        wait_ms = options.in_range("max_wait_ms", max_wait_ms, default=0, maximum=POLL_WAIT_MAX_MS)
        poll = calls.Poll(
            *CALLER.get(),
            request.topic,
            request.group,
            request.queue,
            request.position,
            max(wait_ms, POLL_WAIT_MIN_MS),
            options.in_range("max_records", max_records, default=most, maximum=most),
            await throttle.wait(min(max_bytes, DELIVERY_BYTES_MAX)),
            options.in_range(
                "idle_timeout_ms",
                idle_timeout_ms,
                default=IDLE_TIMEOUT_DEFAULT_MS,
                maximum=IDLE_TIMEOUT_MAX_MS,
            ),
        )
        delivery = await self._continue(poll, reservation) or await self._poll_new(
            request, poll, reservation, is_busy_with_records=is_busy
        )
        throttle.spend(delivery)
        return delivery

    async def _continue(self, poll: calls.Poll, reservation: Reservation | None) -> Delivery | None:
        position = ids.parse_group_position(poll.position)
        if position is None or not poll.group_id:
            return None
        holder = ids.holder_of(position.subscription_id)
        if holder == self._host.broker_id:
            return await self._poll_held(poll, reservation)
        try:
            polled = await timed(self._shared.peers.link_to(holder), poll)
        except errors.BrokerNotAvailableError:
            return None
        if not polled.position:
            return None
        return Delivery(
            parts=[
                DeliveredRecords(
                    part.partition, pack(Record(*one) for one in part.records), part.delivery_count
                )
                for part in polled.parts
            ],
            position=polled.position,
            subscription_id=position.subscription_id,
            first_number=polled.first_number,
        )

    async def _poll_new(
        self,
        request: SubscribeRequest,
        poll: calls.Poll,
        reservation: Reservation | None,
        *,
        is_busy_with_records: bool,
    ) -> Delivery:
        self._host.gate.check()
        subscription = self._paused.resume(CALLER.get(), request) or await self.subscribe(request)
        is_kept = False
        try:
            if isinstance(subscription, GroupSubscription):
                subscription.is_busy_with_records = is_busy_with_records
                delivery = await self._poll_group(subscription, poll, reservation)
                is_kept = True
                return delivery
            assert isinstance(subscription, PlainSubscription)
            delivery = await _within(asyncio.timeout(None), subscription, poll, reservation)
            if delivery.parts and subscription.has_backlog:
                self._paused.pause(subscription, delivery.position, self._shared.clock.now_ms())
                is_kept = True
            return delivery
        finally:
            if not is_kept:
                subscription.close()

    async def _poll_held(
        self, poll: calls.Poll, reservation: Reservation | None
    ) -> Delivery | None:
        position = ids.parse_group_position(poll.position)
        assert position is not None, poll
        subscription = self._owned(position.subscription_id, Caller(poll.principal, poll.host))
        if subscription is None or not subscription.idle_timeout_ms:
            return None
        request = subscription.request
        if (request.topic, request.group, request.queue) != (
            poll.topic,
            poll.group_id,
            poll.is_queue,
        ):
            raise errors.InvalidRequestError(
                "the position belongs to another topic or group; poll without a position"
            )
        while subscription.id in self._polls:  # The client has given up on that one.
            timeout, ended = self._polls[subscription.id]
            if not timeout.expired():
                timeout.reschedule(0)
            await ended.wait()
        if subscription.failure is not None:
            return None
        subscription.rewind(position.number)
        return await self._poll_group(subscription, poll, reservation)

    async def _poll_group(
        self, subscription: GroupSubscription[Any], poll: calls.Poll, memory: Reservation | None
    ) -> Delivery:
        subscription.idle_timeout_ms = poll.idle_timeout_ms
        timeout, ended = self._polls[subscription.id] = asyncio.timeout(None), asyncio.Event()
        try:
            return await _within(timeout, subscription, poll, memory)
        finally:
            del self._polls[subscription.id]
            ended.set()
            subscription.used()

    async def _serve_poll(self, poll: calls.Poll) -> calls.Polled:
        delivery = await self._poll_held(poll, None)
        if delivery is None:
            return calls.Polled()
        parts = tuple(
            calls.RelayedPart(
                part.partition, tuple(map(_relayed, part.records)), part.delivery_count
            )
            for part in delivery.parts
        )
        return calls.Polled(delivery.position, delivery.first_number, parts)

    async def acknowledge(self, acknowledgements: Acknowledgements) -> list[str]:
        by_holder: dict[BrokerId, list[options.Outcome]] = {}
        for subscription_id, outcomes in options.outcomes_by_subscription(acknowledgements).items():
            by_holder.setdefault(ids.holder_of(subscription_id), []).extend(outcomes)
        expired: list[str] = []
        for holder, outcomes in by_holder.items():
            if await self._is_gone(holder):
                expired += (each.ack_id for each in outcomes)
                continue
            accept, retry, reject, give_back = (
                tuple(each.ack_id for each in outcomes if each.type is kind)
                for kind in (
                    AcknowledgeType.ACCEPT,
                    AcknowledgeType.RELEASE,
                    AcknowledgeType.REJECT,
                    AcknowledgeType.RETURN,
                )
            )
            after_ms, reason = acknowledgements.retry_after_ms, options.reason_of(acknowledgements)
            call = calls.Acknowledge(
                *CALLER.get(), accept, retry, reject, after_ms, reason, give_back
            )
            expired += (await timed(self._shared.peers.link_to(holder), call)).ack_ids
        return expired

    async def _serve_acknowledge(self, call: calls.Acknowledge) -> calls.Expired:
        given = Acknowledgements(
            accept=call.accept,
            retry=call.retry,
            reject=call.reject,
            give_back=call.give_back,
            retry_after_ms=call.retry_after_ms,
            reason=call.reason,
        )
        found = [
            (self._owned(subscription_id, Caller(call.principal, call.host)), outcomes)
            for subscription_id, outcomes in options.outcomes_by_subscription(given).items()
        ]
        for subscription, outcomes in found:
            if subscription is not None:
                subscription.apply(outcomes, given)
        expired: list[str] = []
        for subscription, outcomes in found:
            if subscription is None:
                expired += (each.ack_id for each in outcomes)
            else:
                await subscription.store()
                expired += subscription.expired(outcomes)
        return calls.Expired(tuple(expired))

    async def unsubscribe(self, position: str) -> None:
        parsed = ids.parse_group_position(position)
        if parsed is None:
            raise errors.InvalidRequestError(
                f"{position[:60]!r} is not the position of a subscription with a group; send the "
                "position of a response unchanged"
            )
        holder = ids.holder_of(parsed.subscription_id)
        if not await self._is_gone(holder):
            call = calls.Unsubscribe(*CALLER.get(), parsed.subscription_id)
            await timed(self._shared.peers.link_to(holder), call)

    async def _serve_unsubscribe(self, call: calls.Unsubscribe) -> calls.Done:
        subscription = self._owned(call.subscription_id, Caller(call.principal, call.host))
        if subscription is not None:
            await subscription.finish()
        return calls.Done()

    async def _is_gone(self, holder: BrokerId) -> bool:
        host = self._host
        if holder == host.broker_id or not _is_fenced(host.metadata.image, holder):
            return False
        await host.catch_up.wait(ATTEMPT_TIMEOUT_MS)  # It may have returned, unknown to this one.
        return _is_fenced(host.metadata.image, holder)

    def _owned(self, subscription_id: str, caller: Caller) -> GroupSubscription[Any] | None:
        subscription = self._grouped.get(subscription_id)
        if subscription is not None:
            if subscription.caller.principal != caller.principal:
                raise errors.GroupAuthorizationError(
                    f"the subscription belongs to another user than {caller.principal}; log in as "
                    "the user that received the records"
                )
            self._check_rights(caller, subscription.request)
        return subscription


async def _within(
    limit: asyncio.Timeout,
    subscription: BaseSubscription,
    poll: calls.Poll,
    reservation: Reservation | None,
) -> Delivery:
    try:
        async with limit:
            limit.reschedule(asyncio.get_running_loop().time() + poll.max_wait_ms / 1000)
            return await subscription.deliver(poll.max_records, poll.max_bytes, reservation)
    except TimeoutError:
        subscription.check_readable()
        return subscription.delivery()


def _relayed(record: Record) -> calls.RelayedRecord:
    headers = tuple(calls.RelayedHeader(*header) for header in record.headers)
    return calls.RelayedRecord(
        record.offset, record.timestamp_ms, record.key, record.value, headers
    )


def _may_skip_records(subscription: BaseSubscription, topic: TopicImage) -> bool:
    """Return whether its offsets may mean other records now. A queue's leader checks its own."""
    pairs = zip(subscription.topic.partitions, topic.partitions, strict=False)
    return not subscription.request.queue and any(
        before.unclean_epoch != after.unclean_epoch for before, after in pairs
    )


def _is_fenced(image: ClusterImage, broker_id: BrokerId) -> bool:
    broker = image.brokers.get(broker_id)
    return broker is None or broker.fenced


def _isolated() -> errors.OttlaError:
    return errors.BrokerNotAvailableError(
        "this broker has lost contact with the cluster; subscribe at another broker"
    )


def _stopping() -> errors.OttlaError:
    return errors.BrokerNotAvailableError("the broker is stopping; subscribe at another broker")
