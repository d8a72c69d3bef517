"""Clients that publish through any broker, and the checks of what the partitions then contain.

A numbered client repeats its unacknowledged requests at another broker. An unnumbered one never
repeats, so any duplicate would be the broker's. Both send single requests, or several on a stream.

=========================  =======================================================================
``PublishedIsKept``        an acknowledged record is at the partition and offset of its response
``PublishedOnce``          no record is in the topic twice
``PublishedInOrder``       a client's records of one key are in order; a stream leaves no gaps
``RepeatIsAccepted``       a correct client gets only retriable errors
=========================  =======================================================================
"""

from collections.abc import Mapping, Sequence
from functools import partial
from itertools import pairwise
from typing import Final

from ottla.cluster.api.publish import Publication, Published, RecordToPublish
from ottla.cluster.api.services import Services
from ottla.controller.requests import NewTopic, Request
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.limits import BATCHES_REMEMBERED_PER_PRODUCER
from simulation.workloads.clients.conversation import Ask
from simulation.workloads.clients.producers_consumers import (
    RETRY_MAX_MS,
    RETRY_MIN_MS,
    Client,
)
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site
from simulation.world import Violation, World

TOPIC: Final = "published"
KEYS: Final = (b"a", b"b", b"c", b"d", None)

_Position = tuple[int, int]


class _Publisher(Client):
    """Has one call at a time, but may give up on it while its broker still works on it."""

    def __init__(self, world: World, site: Site, *, is_numbered: bool) -> None:
        super().__init__(world, site.network, next(site.numbers), site.brokers)
        self.is_numbered = is_numbered
        self.sending = True
        self.unacknowledged: list[Publication] = []
        self.calls: list[list[RecordToPublish]] = []
        """The new records of each call, in order."""
        self.acknowledged: dict[bytes | None, _Position] = {}
        self._sequence = world.random.choice((0, 2**31 - 20))
        self._pause_max_ms = world.between(40, 300)

    def start(self) -> None:
        self.after(self.world.between(1, self._pause_max_ms), "publish", self._send_next)

    def _send_next(self) -> None:
        if not self.sending:
            return
        world = self.world
        self.calls.append([])
        count = world.random.choice((1, world.between(2, BATCHES_REMEMBERED_PER_PRODUCER)))
        self.unacknowledged = [self._new_request() for _ in range(count)]
        self._send()

    def _new_request(self) -> Publication:
        world, first = self.world, len(self.calls[-1])
        records = [
            RecordToPublish(
                world.random.choice(KEYS), b"%d:%d:%d" % (self.number, len(self.calls), index)
            )
            for index in range(first, first + world.between(1, 4))
        ]
        self.calls[-1] += records
        timeout_ms = world.random.choice((100, 1_000, 5_000))
        if not self.is_numbered:
            return Publication(TOPIC, records, timeout_ms=timeout_ms)
        self._sequence += world.between(1, 3)
        return Publication(TOPIC, records, self.name, self._sequence, timeout_ms)

    def _send(self) -> None:
        self._network.call(
            self,
            self.world.random.choice(self._brokers),
            Ask(partial(_serve, tuple(self.unacknowledged))),
            replied=self._replied,
            timeout_ms=self.world.random.choice((200, 1_500, 3_000)),
        )

    def _replied(self, results: object | None) -> None:
        for result in results if isinstance(results, list) else [results]:
            if isinstance(result, Published):
                records = self.unacknowledged.pop(0).records
                for record, position in zip(records, result.positions, strict=True):
                    self.acknowledged[record.value] = position
                self.world.counts["repeated publications"] += result.is_repeat
            elif isinstance(result, OttlaError) and not result.retriable:
                raise Violation("RepeatIsAccepted", f"{self.name} got {result!r}")
        if self.unacknowledged and self.is_numbered:
            self.after(self.world.between(RETRY_MIN_MS, RETRY_MAX_MS), "retry", self._send)
        else:
            self.unacknowledged = []
            self.start()


async def _serve(requests: Sequence[Publication], services: Services) -> object:
    """Do what a server does: return the responses in order, up to the first error."""
    assert services.publish is not None
    if len(requests) == 1:
        return await services.publish.publish(requests[0])
    stream, submitted = services.publish.open_stream(), []
    results: list[object] = []
    rejection = None
    try:
        for request in requests:
            submitted.append(await stream.submit(request))  # noqa: PERF401 -- keeps a partial list
    except OttlaError as error:
        rejection = error
    try:
        for committed in submitted:
            results.append(await committed)  # noqa: PERF401 -- keeps a partial list
    except OttlaError as error:
        rejection = error
    stream.close()
    return [*results, rejection]


class PublishWorkload:
    """See :class:`.ServiceWorkload`."""

    def __init__(self, plan: Plan) -> None:
        self._world = plan.world
        self.topics: Sequence[NewTopic] = [plan.new_topic(TOPIC, {})]
        self.requests: Sequence[Request] = ()
        self._clients: list[_Publisher] = []

    def start(self, site: Site) -> None:
        self._clients = [
            _Publisher(self._world, site, is_numbered=is_numbered)
            for is_numbered in (True, True, False, False)
        ]
        for client in self._clients:
            client.start()

    def end(self) -> None:
        for client in self._clients:
            client.sending = False

    def missing(self) -> str | None:
        if any(client.unacknowledged for client in self._clients):
            return "a publish request is not acknowledged"
        return None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        stored: dict[bytes | None, _Position] = {}
        for partition in partitions_of(self.topics):
            for offset, value in values[partition].items():
                position: _Position = partition.partition, offset
                if stored.setdefault(value, position) != position:
                    raise Violation("PublishedOnce", f"{value!r} is at {stored[value]}, {position}")
        for client in self._clients:
            for sent, position in client.acknowledged.items():
                if stored.get(sent) != position:
                    raise Violation(
                        "PublishedIsKept", f"{sent!r} is at {stored.get(sent)}, not at {position}"
                    )
            for key in filter(None, KEYS):
                _check_order(client, key, stored)
        self._world.counts["published records"] += len(stored)

    def close(self) -> None:
        for client in self._clients:
            client.die()


def _check_order(client: _Publisher, key: bytes, stored: Mapping[bytes | None, _Position]) -> None:
    """A record whose call failed may arrive after later calls, but not before its own call's."""
    calls = [[each.value for each in call if each.key == key] for call in client.calls]
    acknowledged = [value for call in calls for value in call if value in client.acknowledged]
    for sequence in (acknowledged, *calls):
        for earlier, later in pairwise(sequence):
            if later not in stored:
                continue
            before, after = stored.get(earlier), stored[later]
            if before is None or before[0] != after[0] or before > after:
                raise Violation(
                    "PublishedInOrder", f"{earlier!r} is at {before}, but {later!r} at {after}"
                )
