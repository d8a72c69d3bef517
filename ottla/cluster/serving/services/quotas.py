"""Selects the quotas that apply to a client: those of the most specific matching entity.

The order of precedence is Kafka's (KIP-55). Each quota key is taken from the first entity that sets
it, so a client's two rates may come from different entities:

1. this user with this client id;
2. this user with any other client id (the default);
3. this user;
4. any other user with this client id;
5. any other user with any other client id;
6. any other user;
7. this client id, for any user;
8. any other client id, for any user.

The entity of a quota determines who shares its rate. With 3 and 6, all clients of one user share
it; with 7 and 8, all clients with one id, across users; otherwise the clients with one id and one
user. A default gives each entity that it covers its own rate.

A topic prefix has a rate that all clients share, in addition to their own. If several prefixes
match, the longest applies. Clients that may not write to a topic cannot use up its rate.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import ClientByteRate, ClientRate
from ottla.cluster.serving.services.client_rates import ClientRates, Quota, QuotaWindows
from ottla.common.runtime.cache import Memo
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.memory import memory_budget
from ottla.common.security.peer import spellings_of
from ottla.model.errors import ThrottlingQuotaExceededError
from ottla.model.image import DEFAULT_ENTITY, QuotaEntity
from ottla.model.ip_addresses import canonical_host
from ottla.model.limits import QUOTA_NAME_CHARACTERS_MAX
from ottla.model.quotas import (
    CONNECTION_CREATION_RATE,
    CONSUMER_BYTE_RATE,
    CONTROLLER_MUTATION_RATE,
    MAX_CONNECTIONS,
    PRODUCER_BYTE_RATE,
    REQUEST_PERCENTAGE,
)
from ottla.model.shared_map import changed_keys

_MICROSECONDS_PER_PERCENT: Final = 10_000
"""The microseconds in one percent of a second."""

Quotas = Mapping[QuotaEntity, Mapping[str, float]]


def quota_for(quotas: Quotas, user: str, client_id: str, key: str) -> Quota | None:
    """Return a client's quota of ``key``, ``None`` without one; ``user`` without ``User:``."""
    for set_for, shared_by in _nearest_first(user, client_id):
        rate = quotas.get(set_for, {}).get(key)
        if rate is not None:
            return Quota(rate, shared_by)
    return None


class _KnownQuotas:
    """Indexes of the quotas, and what was looked up since their last change."""

    def __init__(self) -> None:
        self.quotas: Quotas = {}
        self.is_empty = True
        self.limit_time = False
        self._of_clients: Memo[tuple[str, str, str], Quota | None] = Memo(
            memory_budget().cache_bytes
        )
        self._prefixes: dict[str, QuotaEntity] = {}
        self._prefix_counts: Counter[int] = Counter()
        self._prefix_lengths: list[int] = []
        """The lengths of the prefixes, the longest first."""
        self._of_addresses: dict[str, dict[QuotaEntity, float]] = {}
        """For each canonical address, the rate of each of its spellings."""
        self._time_limit_count = 0

    def follow(self, quotas: Quotas) -> None:
        """Use these quotas from now on."""
        before, self.quotas = self.quotas, quotas
        for entity in changed_keys(before, quotas):
            old, new = before.get(entity, {}), quotas.get(entity, {})
            self._time_limit_count += (REQUEST_PERCENTAGE in new) - (REQUEST_PERCENTAGE in old)
            if entity.topic_prefix is not None:
                self._prefix_counts[len(entity.topic_prefix)] += bool(new) - bool(old)
                _put(self._prefixes, entity.topic_prefix, entity if new else None)
            if entity.ip is not None:
                address = canonical_host(entity.ip)
                rates = self._of_addresses.get(address, {})
                _put(rates, entity, new.get(CONNECTION_CREATION_RATE))
                _put(self._of_addresses, address, rates or None)
        self._prefix_lengths = sorted(+self._prefix_counts, reverse=True)
        self.is_empty = not quotas
        self.limit_time = self._time_limit_count > 0
        self._of_clients.clear()

    def of_client(self, user: str, client_id: str, key: str) -> Quota | None:
        """Return a client's quota; quick for those that were asked for before."""
        if self.is_empty:
            return None
        # A longer one has no quota by its own name, and would take memory wherever it is counted.
        asked = user, client_id[:QUOTA_NAME_CHARACTERS_MAX], key
        if asked in self._of_clients:
            return self._of_clients[asked]
        self._of_clients.put(asked, quota := quota_for(self.quotas, *asked))
        return quota

    def of_topics(self, topics: Iterable[str], key: str) -> dict[str, Quota]:
        """Return the quotas of those topics that have one."""
        found: dict[str, Quota] = {}
        if self._prefixes:
            for topic in topics:
                if topic not in found and (quota := self._of_topic(topic, key)) is not None:
                    found[topic] = quota
        return found

    def of_address(self, host: str) -> Quota | None:
        """Return the quota of connections from an address."""
        if not self._of_addresses:
            return None
        address = canonical_host(host)
        rates = self._of_addresses.get(address, self._of_addresses.get(DEFAULT_ENTITY))
        return None if rates is None else Quota(min(rates.values()), QuotaEntity(ip=address))

    def _of_topic(self, topic: str, key: str) -> Quota | None:
        for length in self._prefix_lengths:
            if (entity := self._prefixes.get(topic[:length])) is not None:
                rate = self.quotas[entity].get(key)
                return None if rate is None else Quota(rate, entity)
        return None


def _put[K, V](items: dict[K, V], key: K, value: V | None) -> None:
    if value is None:
        items.pop(key, None)
    else:
        items[key] = value


class BrokerQuotasService:
    """A ``QuotasService``: the quotas of the cluster, kept on this broker."""

    def __init__(
        self,
        metadata: MetadataCache,
        *,
        windows: QuotaWindows,
        clock: Clock,
        may_write: Callable[[str], bool] | None = None,
    ) -> None:
        """``may_write`` decides for the caller and a topic; ``None``: everybody may."""
        self._metadata = metadata
        self._may_write = may_write
        self._clock = clock
        self._window_ms = windows.size_ms
        self._known = _KnownQuotas()
        self._produced = ClientRates(windows)
        self._consumed = ClientRates(windows)
        self._worked = ClientRates(windows)
        self._mutated = ClientRates(windows)
        self._connected = ClientRates(windows)

    @property
    def has_quotas(self) -> bool:
        return bool(self._metadata.image.client_quotas)

    @property
    def limits_time(self) -> bool:
        return self._known_quotas().limit_time

    def producer_rate(
        self, user: str, client_id: str, topics: Iterable[str]
    ) -> ClientByteRate | None:
        if self._may_write is not None:
            topics = filter(self._may_write, topics)
        return self._byte_rate(user, client_id, topics, PRODUCER_BYTE_RATE, self._produced)

    def consumer_rate(
        self, user: str, client_id: str, topics: Iterable[str]
    ) -> ClientByteRate | None:
        return self._byte_rate(user, client_id, topics, CONSUMER_BYTE_RATE, self._consumed)

    def time_rate(self, user: str, client_id: str) -> ClientRate | None:
        quota = self._known_quotas().of_client(user, client_id, REQUEST_PERCENTAGE)
        if quota is None:
            return None
        quota = quota._replace(per_second=quota.per_second * _MICROSECONDS_PER_PERCENT)
        # As in Kafka: a request that took long keeps its client waiting for a window at most.
        return _Rate(quota, self._worked, self._clock, wait_max_ms=self._window_ms)

    def mutation_rate(self, user: str, client_id: str) -> ClientRate | None:
        quota = self._known_quotas().of_client(user, client_id, CONTROLLER_MUTATION_RATE)
        return None if quota is None else _Rate(quota, self._mutated, self._clock)

    def connection_rate(self, host: str) -> ClientRate | None:
        quota = self._known_quotas().of_address(host)
        return None if quota is None else _Rate(quota, self._connected, self._clock)

    def connections_max(self, user: str) -> int | None:
        quota = self._known_quotas().of_client(user, "", MAX_CONNECTIONS)
        return None if quota is None else int(quota.per_second)

    def _byte_rate(
        self, user: str, client_id: str, topics: Iterable[str], key: str, rates: ClientRates
    ) -> ClientByteRate | None:
        known = self._known_quotas()
        if known.is_empty:
            return None
        quota = known.of_client(user, client_id, key)
        of_topics = known.of_topics(topics, key)
        if quota is None and not of_topics:
            return None
        return _ByteRate(quota, of_topics, rates, self._clock)

    def _known_quotas(self) -> _KnownQuotas:
        """Return the quotas that hold now."""
        quotas = self._metadata.image.client_quotas
        if quotas is not self._known.quotas:
            self._known.follow(quotas)
        return self._known


class _Rate:
    """The rate limit of one client, for the duration of a request."""

    __slots__ = ("_clock", "_quota", "_rates", "_wait_max_ms")

    def __init__(
        self, quota: Quota, rates: ClientRates, clock: Clock, *, wait_max_ms: int | None = None
    ) -> None:
        self._quota = quota
        self._rates = rates
        self._clock = clock
        self._wait_max_ms = wait_max_ms

    def spend(self, amount: float) -> None:
        self._rates.spend(self._quota, amount, self._clock.now_ms())

    def wait_ms(self) -> int:
        wait_ms = self._rates.wait_ms(self._quota, self._clock.now_ms())
        return wait_ms if self._wait_max_ms is None else min(wait_ms, self._wait_max_ms)


class _ByteRate:
    """The byte rate limits of one client and of the topics of a request."""

    __slots__ = ("_clock", "_of_client", "_of_topics", "_quotas", "_rates")

    def __init__(
        self,
        of_client: Quota | None,
        of_topics: Mapping[str, Quota],
        rates: ClientRates,
        clock: Clock,
    ) -> None:
        self._of_client = of_client
        self._of_topics = of_topics
        self._quotas = {*of_topics.values()} | ({of_client} if of_client is not None else set())
        self._rates = rates
        self._clock = clock

    @property
    def portion_bytes(self) -> int:
        return min(map(self._rates.portion, self._quotas))

    def spend(self, sizes: Iterable[tuple[str, int]]) -> None:
        now_ms = self._clock.now_ms()
        for quota, size_bytes in self._shares(sizes).items():
            self._rates.spend(quota, size_bytes, now_ms)

    async def wait_turn(self, sizes: Iterable[tuple[str, int]]) -> None:
        rates, now_ms = self._rates, self._clock.now_ms()
        shares = self._shares(sizes)
        for quota in shares:
            if excess_ms := rates.excess_ms(quota, now_ms):
                raise ThrottlingQuotaExceededError(
                    f"nothing was written: earlier requests are still waiting for the quota of "
                    f"{quota.per_second:.0f} bytes per second ({PRODUCER_BYTE_RATE}); retry in "
                    f"{excess_ms} ms, and send less at a time",
                    wait_ms=excess_ms,
                )
        costs_ms = {quota: rates.reserve(quota, size, now_ms) for quota, size in shares.items()}
        try:
            if wait_ms := max((rates.debt_ms(quota, now_ms) for quota in shares), default=0):
                await asyncio.sleep(wait_ms / 1000)
        except asyncio.CancelledError:
            for quota, cost_ms in costs_ms.items():
                rates.refund(quota, cost_ms, self._clock.now_ms())
            raise

    def _shares(self, sizes: Iterable[tuple[str, int]]) -> dict[Quota, int]:
        """Return the bytes that count for each quota."""
        shares: dict[Quota, int] = {}
        for topic, size_bytes in sizes:
            for quota in (self._of_client, self._of_topics.get(topic)):
                if quota is not None:
                    shares[quota] = shares.get(quota, 0) + size_bytes
        return shares

    def wait_ms(self) -> int:
        now_ms = self._clock.now_ms()
        return max(self._rates.wait_ms(quota, now_ms) for quota in self._quotas)


def _nearest_first(user: str, client_id: str) -> Iterator[tuple[QuotaEntity, QuotaEntity]]:
    """Yield the entities that a quota could be set for, with those that would share it."""
    spellings = (each.removeprefix("User:") for each in spellings_of(f"User:{user}"))
    for of_user in (*spellings, DEFAULT_ENTITY):
        for of_client in (client_id, DEFAULT_ENTITY):
            yield QuotaEntity(of_user, of_client), QuotaEntity(user, client_id)
        yield QuotaEntity(of_user), QuotaEntity(user)
    for of_client in (client_id, DEFAULT_ENTITY):
        yield QuotaEntity(client_id=of_client), QuotaEntity(client_id=client_id)
