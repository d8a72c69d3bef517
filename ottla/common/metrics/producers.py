"""Measures the producer states of a broker, their evictions, and the clients that create them.

Evictions and clients are counted in periods, of which the current and the previous one are kept.
"""

from collections import Counter as Tally
from collections import defaultdict
from heapq import nlargest
from typing import Final

from msgspec import Struct, field

from ottla.common.metrics.counters import Counter, Gauge, Registry
from ottla.common.runtime.cache import Cache
from ottla.common.runtime.scheduler import CLIENT, Client
from ottla.model.producers import VARIOUS, ProducerCreator, ProducerMemory

PERIOD_MS: Final = 2 * 3_600_000
"""Longer than the time between two evictions, if a day's producers exceed the budget."""

CREATORS_MAX: Final = 5
"""Clients in a broker's description."""

COUNTED_CLIENTS_MAX: Final = 250
"""Further ones are counted without their client id, then without their host, then together."""

PUBLISHERS_REMEMBERED_MAX: Final = 10_000
"""Publishers that are not counted as new again: about 2 MB."""


class _Period(Struct):
    evicted: int = 0
    idle_ms: int | None = None
    created: Tally[Client] = field(default_factory=Tally)


class ProducerMeter:
    """One for a broker."""

    def __init__(self, registry: Registry) -> None:
        self._previous, self._current = _Period(), _Period()
        self._period_end_ms: int | None = None
        self._publishers: Cache[int, bool] = Cache(PUBLISHERS_REMEMBERED_MAX)
        self._states = Gauge(
            "ottla_producer_states",
            "Idempotent producers and publishers in memory, counted once per partition.",
            registry=registry,
        ).labels()
        self._states_max = Gauge(
            "ottla_producer_states_max",
            "Producer states that fit into the broker's memory budget.",
            registry=registry,
        ).labels()
        self._evicted = Counter(
            "ottla_producer_states_evicted_total",
            "Producer states that were forgotten before producer.id.expiration.ms.",
            registry=registry,
        ).labels()
        self._idle = Gauge(
            "ottla_producer_eviction_idle_seconds",
            "The shortest idle time of a producer in the latest eviction; 0 before the first.",
            registry=registry,
        ).labels()

    def sample(self, states: int, states_max: int, *, now_ms: int) -> None:
        """Update the gauges, and begin a new period if it is due."""
        self._states.set(states)
        self._states_max.set(states_max)
        if self._period_end_ms is None:
            self._period_end_ms = now_ms + PERIOD_MS
        elif now_ms >= self._period_end_ms:
            self._previous, self._current = self._current, _Period()
            self._period_end_ms = now_ms + PERIOD_MS

    def evicted(self, count: int, *, idle_ms: int) -> None:
        """Count states that were evicted early, after at least this idle time."""
        self._evicted.inc(count)
        self._idle.set(idle_ms / 1000)
        period = self._current
        period.evicted += count
        period.idle_ms = idle_ms if period.idle_ms is None else min(period.idle_ms, idle_ms)

    def created(self) -> None:
        """Count a new state for the client that the running code works for."""
        client, created = CLIENT.get(), self._current.created
        keys = (
            client,
            Client(client.principal, VARIOUS, client.host),
            Client(client.principal, VARIOUS, VARIOUS),
        )
        for level, key in enumerate(keys, start=1):
            if key in created or len(created) < level * COUNTED_CLIENTS_MAX:
                created[key] += 1
                return
        created[Client(VARIOUS, VARIOUS, VARIOUS)] += 1

    def published(self, publisher_id: int) -> None:
        """Count a client's publisher if it is new. The leaders do not know whose it is."""
        if self._publishers.get(publisher_id) is None:
            self._publishers.put(publisher_id, value=True)
            self.created()

    def describe(self) -> ProducerMemory:
        """Return the latest sample, and the counts of both periods."""
        periods = self._previous, self._current
        return ProducerMemory(
            states=int(self._states.value),
            states_max=int(self._states_max.value),
            evicted=sum(each.evicted for each in periods),
            idle_ms=min((each.idle_ms for each in periods if each.idle_ms is not None), default=0),
            creators=_creators(self._previous.created + self._current.created),
        )


def _creators(created: Tally[Client]) -> tuple[ProducerCreator, ...]:
    by_host: dict[tuple[str, str], Tally[str]] = defaultdict(Tally)
    for client, count in created.items():
        by_host[client.principal, client.client_id][client.host] = count
    largest = nlargest(CREATORS_MAX, by_host.items(), key=lambda each: each[1].total())
    return tuple(
        ProducerCreator(
            principal=principal,
            client_id=client_id,
            host=hosts.most_common(1)[0][0],
            states=hosts.total(),
        )
        for (principal, client_id), hosts in largest
    )
