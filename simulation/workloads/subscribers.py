"""Clients that subscribe in all three modes. Each poll and acknowledgement goes to any broker.

Members of groups sometimes crash, and forget their position and their unprocessed records.

=========================  =======================================================================
``SubscribedInOrder``      without a group, each record comes once and in order; in a consumer
                           group, none is processed before its predecessor
``SubscribedIsInLog``      a delivered record is the log's record at that offset
``ConfirmedJobIsDone``     a queue does not deliver a record after confirming its acknowledgement
``SubscriberIsServed``     a correct client gets only retriable errors
=========================  =======================================================================

The run ends only when each mode has processed every record.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Final

from ottla.broker.wiring import BrokerParts
from ottla.cluster.api.publish import Publication, Published, RecordToPublish
from ottla.cluster.api.services import Services
from ottla.cluster.api.subscribe import Acknowledgements, Delivery, SubscribeRequest
from ottla.cluster.serving.subscribe.ordered import OrderedSubscription
from ottla.cluster.serving.subscribe.subscription import BaseSubscription
from ottla.controller.requests import NewTopic, Request
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.image import TopicImage
from ottla.model.replacing import replace
from simulation.workloads.clients.conversation import Ask
from simulation.workloads.clients.producers_consumers import (
    RETRY_MAX_MS,
    RETRY_MIN_MS,
    Client,
)
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import Violation

TOPIC: Final = "subscribed"

_Place = tuple[int, int]


class _AnyBrokerClient(Client):
    def __init__(self, site: Site) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self.is_disturbed = True

    def _ask(
        self, of: Callable[[Services], Awaitable[object]], replied: Callable[[object], None]
    ) -> None:
        def received(result: object | None) -> None:
            if isinstance(result, OttlaError) and not result.retriable:
                raise Violation("SubscriberIsServed", f"{self.name} got {result!r}")
            replied(result)

        broker = self.world.random.choice(self._brokers)
        self._network.call(self, broker, Ask(of), replied=received, timeout_ms=1_500)

    def _soon(self, step: Callable[[], None]) -> None:
        self.after(self.world.between(RETRY_MIN_MS, RETRY_MAX_MS), "subscriber", step)


class _Source(_AnyBrokerClient):
    """Publishes numbered requests, so that the topic ends with a known number of records."""

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.record_count = 0
        self._sequence = 0

    def start(self) -> None:
        if self.is_disturbed:
            self._sequence += 1
            first = self.record_count
            self.record_count += self.world.between(1, 6)
            values = [b"%d" % number for number in range(first, self.record_count)]
            records = [RecordToPublish(value, value) for value in values]
            self._send(Publication(TOPIC, records, self.name, self._sequence))

    def _send(self, publication: Publication) -> None:
        def publish(services: Services) -> Awaitable[object]:
            assert services.publish is not None
            return services.publish.publish(publication)

        def replied(result: object) -> None:
            is_done = isinstance(result, Published)
            self._soon(self.start if is_done else partial(self._send, publication))

        self._ask(publish, replied)


class _Mode:
    """What the subscribers of one request have done together."""

    def __init__(self, request: SubscribeRequest, crashes: int) -> None:
        self.request = request
        self.crashes_left = crashes
        self.processed: dict[_Place, bytes | None] = {}
        self.confirmed: dict[_Place, int] = {}
        """Numbered in the order of their confirmation."""

    def process(self, place: _Place, value: bytes | None, confirmed_before: int) -> None:
        partition, offset = place
        is_early = offset > 0 and (partition, offset - 1) not in self.processed
        if self.request.queue:
            if self.confirmed.get(place, confirmed_before) < confirmed_before:
                raise Violation("ConfirmedJobIsDone", f"{place} was delivered again")
        elif is_early or (place in self.processed and not self.request.group):
            raise Violation("SubscribedInOrder", f"group {self.request.group!r} got {place}")
        if self.processed.setdefault(place, value) != value:
            raise Violation("SubscribedIsInLog", f"{place} had two values")


class _Subscriber(_AnyBrokerClient):
    def __init__(self, site: Site, mode: _Mode) -> None:
        super().__init__(site)
        self._mode = mode
        self._position = ""

    def start(self) -> None:
        request = replace(self._mode.request, position=self._position)

        def poll(services: Services) -> Awaitable[object]:
            assert services.subscribe is not None
            return services.subscribe.poll(request, max_wait_ms=400, idle_timeout_ms=1_000)

        self._ask(poll, partial(self._polled, len(self._mode.confirmed)))

    def _polled(self, confirmed_before: int, delivery: object) -> None:
        mode = self._mode
        if not isinstance(delivery, Delivery):
            self._soon(self.start)
            return
        may_crash = delivery.parts and mode.crashes_left and self.is_disturbed
        if may_crash and self.world.between(1, 5) == 1:
            mode.crashes_left -= 1
            self._position = ""
            self._soon(self.start)
            return
        self._position = delivery.position
        places = []
        for part in delivery.parts:
            for record in part.records:
                places.append((part.partition, record.offset))
                mode.process(places[-1], record.value, confirmed_before)
        if delivery.ack_id:
            self._acknowledge(delivery.ack_id, places)
        else:
            self._soon(self.start)

    def _acknowledge(self, ack_id: str, places: Sequence[_Place]) -> None:
        def acknowledge(services: Services) -> Awaitable[object]:
            assert services.subscribe is not None
            return services.subscribe.acknowledge(Acknowledgements(accept=[ack_id]))

        def replied(expired: object) -> None:
            if not isinstance(expired, list):
                self._soon(partial(self._acknowledge, ack_id, places))
                return
            for place in () if expired else places:
                self._mode.confirmed.setdefault(place, len(self._mode.confirmed))
            self.start()

        self._ask(acknowledge, replied)


class SubscribeWorkload:
    """See :class:`.ServiceWorkload`."""

    def __init__(self, plan: Plan) -> None:
        self._world = plan.world
        self.topics: Sequence[NewTopic] = [plan.new_topic(TOPIC, {})]
        self.requests: Sequence[Request] = ()
        self._modes = [
            _Mode(SubscribeRequest(topic=TOPIC), crashes=0),
            _Mode(SubscribeRequest(topic=TOPIC, group="subscribers", max_unacknowledged=8), 5),
            _Mode(SubscribeRequest(topic=TOPIC, queue=True), crashes=1),
        ]
        self._clients: list[_Source | _Subscriber] = []

    def start(self, site: Site) -> None:
        self._source = _Source(site)
        self._clients = [self._source]
        for mode in self._modes:
            count = 2 if mode.crashes_left else 1
            self._clients += [_Subscriber(site, mode) for _ in range(count)]
        for client in self._clients:
            client.start()

    def end(self) -> None:
        for client in self._clients:
            client.is_disturbed = False

    def missing(self) -> str | None:
        for mode in self._modes:
            if len(mode.processed) < self._source.record_count:
                return f"{mode.request} has {len(mode.processed)} of {self._source.record_count}"
        return None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        for mode in self._modes:
            for (partition, offset), value in mode.processed.items():
                if values[TopicPartition(TOPIC, partition)].get(Offset(offset)) != value:
                    raise Violation("SubscribedIsInLog", f"{value!r} at {partition}, {offset}")
            self._world.counts["subscribed records"] += len(mode.processed)

    def close(self) -> None:
        for client in self._clients:
            client.die()


def commit_what_is_delivered(parts: BrokerParts) -> None:
    """Plant a fault: subscriptions commit records that are not acknowledged."""
    service = parts.subscriptions.service
    of_kind = service._of_kind  # noqa: SLF001

    def faulty(request: SubscribeRequest, topic: TopicImage) -> BaseSubscription:
        subscription = of_kind(request, topic)
        if isinstance(subscription, OrderedSubscription):
            subscription._ledger.first_offsets = dict  # type: ignore[method-assign]  # noqa: SLF001
        return subscription

    service._of_kind = faulty  # type: ignore[method-assign]  # noqa: SLF001
