"""Caches the client's cluster metadata, and keeps it current.

There is one immutable snapshot at a time. Once a topic is in use, one broker pushes every change
(:class:`~ottla.client.metadata_watch.MetadataWatch`), so a client that has lost a leader continues
as soon as the new one is known.

The client also requests metadata: when a topic is first used; every ``metadata_max_age_ms``; and
when a request reveals a change, such as a "not leader" error or a broken connection, that the watch
does not deliver within ``retry_backoff_ms`` (at once, if there is no watch). Requests made while
one is in flight share the next response.

Any broker can be asked: known brokers first, then the bootstrap addresses. Each request starts at a
different broker and tries the watched one last, so that a lagging broker does not mislead the
client for long. If the response is newer than the watch, the client watches another broker.

A refresh creates a missing topic only while something waits for it: a first use, or a record.

If no address leads to the cluster, and a bootstrap address leads to another, the client continues
in that one (:mod:`ottla.client.identity`).
"""

import asyncio
import math
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from typing import Final

from ottla.client.addresses import Address, parse_addresses
from ottla.client.backoff import Retries
from ottla.client.broken_paths import BrokenPaths
from ottla.client.brokers_time import BrokersTime
from ottla.client.cluster_metadata import ClusterMetadata, TopicLeaders
from ottla.client.connections import Connections
from ottla.client.errors import (
    AccessDeniedError,
    NoBrokersAvailableError,
    TransientWrongClusterError,
    WrongClusterError,
)
from ottla.client.hedging import hedge
from ottla.client.metadata_watch import MetadataWatch
from ottla.client.rpc import call
from ottla.client.settings import ConnectionSettings
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import (
    AuthenticationError,
    MetadataError,
    OttlaError,
    RequestTimedOutError,
    StorageError,
    UnknownTopicOrPartitionError,
)
from ottla.v1 import cluster_pb2

UNKNOWN_TOPIC_WAIT_MS: Final = 2_000
"""How long a topic may be unknown before that is an error: one that was just created reaches
every broker well within this, and a mistyped name is reported soon."""

PATIENCE_MS: Final = 1_000
"""How long a broker may take to respond before another is asked too."""

AVOID_MS: Final = 300_000
"""The time after a timeout for which other brokers are preferred. It is much longer than a
request's default timeout, so that a broker that stays slow costs few requests."""

STORAGE_ERROR_WAIT_MS: Final = 1_000
"""How long the leader's disk may have failed before the reader gets the error: time for another
replica to take over."""


def patience_ms(error: OttlaError) -> float:
    """Return for how long to ask again about a partition for which this is the answer.

    Nothing for an error that will not pass, without end for one that will.
    """
    if isinstance(error, UnknownTopicOrPartitionError):
        return UNKNOWN_TOPIC_WAIT_MS
    if isinstance(error, StorageError):
        return STORAGE_ERROR_WAIT_MS
    return math.inf if error.retriable else 0


class MetadataCache:
    """Keeps the snapshot. Start :meth:`run` as a task after :meth:`connect`.

    Args:
        connections: to make calls with.
        settings: bootstrap servers, time-outs, back-off.
        on_update: called after each new snapshot.
        awaited: returns the missing topics that brokers are to create, because records wait.
    """

    def __init__(
        self,
        connections: Connections,
        settings: ConnectionSettings,
        *,
        on_update: Callable[[], None],
        awaited: Callable[[], Iterable[str]] = tuple,
    ) -> None:
        self._connections = connections
        self._identity = connections.identity
        self._settings = settings
        self._awaited = awaited
        self._on_update = on_update
        self._bootstrap = parse_addresses(settings.bootstrap_servers)
        self._topics: set[str] = set()
        self._to_create: set[str] = set()
        """The topics that brokers are to create at first use; see :meth:`create_if_missing`."""
        self._turn = 0
        self._avoided_until_ms: dict[Address, float] = {}
        self._runs = False
        self._requested = asyncio.Event()
        self._refreshing = asyncio.Lock()
        self._reading_time = asyncio.Lock()
        self._updated = asyncio.Event()
        self._watch = MetadataWatch(
            connections,
            topics=lambda: sorted(self._topics),
            addresses=self.addresses,
            received=self._watched,
            misdirected=self.request_refresh,
        )
        self._time = BrokersTime(now_ms=connections.now_ms, wall_ms=connections.wall_ms)
        self.paths = BrokenPaths(connections.now_ms)
        self.snapshot = ClusterMetadata()

    async def connect(self, timeout_ms: int | None = None) -> None:
        """Get a first snapshot.

        Raises:
            NoBrokersAvailableError: no broker answered within ``timeout_ms``, by default
                ``connect_timeout_ms``.
            AccessDeniedError: one answered that it does not let this client in.
            AuthenticationError: one did not take the user's password, or wants one.
            WrongClusterError: the bootstrap addresses lead to another cluster than ``cluster_id``.
        """
        await self._connections.authorize()
        timeout_ms = timeout_ms or self._settings.connect_timeout_ms
        retries = Retries(self._connections, timeout_ms)
        while True:
            try:
                return await self._refresh(timeout_ms=max(1.0, retries.left_ms))
            except AccessDeniedError, AuthenticationError:
                raise
            except WrongClusterError as error:
                await retries.wait_or_raise(error)
            except OttlaError as error:
                if not await retries.wait():
                    raise self._no_brokers(error, timeout_ms) from error

    async def run(self) -> None:
        """Keep the snapshot current until cancelled."""
        self._runs = True
        tasks = [asyncio.create_task(work) for work in (self._watch.run(), self._poll())]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            self._runs = False
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        for task in done:
            task.result()  # neither ends by itself, so this raises

    async def _poll(self) -> None:
        """Refresh when asked and when the snapshot is old.

        What fails is tried again with back-off.
        """
        backoff = self._connections.backoff()
        while True:
            await wait_for_event(self._requested, self._settings.metadata_max_age_ms)
            self._requested.clear()
            if await self._is_updated_soon():
                continue
            try:
                async with self._refreshing:
                    before = self.snapshot.topics
                    await self._refresh(timeout_ms=self._settings.request_timeout_ms)
                    if self._watch.is_live and _have_leaders_changed(before, self.snapshot.topics):
                        self._watch.move()
            except OttlaError:
                # A caller that needs the answer has a deadline of its own; we go on.
                self._requested.set()
            else:
                backoff.succeeded()
            # Even after a success: a broker that keeps answering "not the leader" must not make
            # us ask without pause.
            await asyncio.sleep(backoff.next_delay_ms() / 1000)

    async def clock_error_ms(self) -> int:
        """Return how far the local clock is ahead of the brokers'. It waits only if that is not 0.

        See :mod:`ottla.client.brokers_time`.
        """
        if self._time.is_outdated:
            async with self._reading_time:
                if self._time.is_outdated:
                    with suppress(OttlaError):  # the caller's own request reports an outage
                        await self._refresh(timeout_ms=PATIENCE_MS)
                    self._time.requested()
        return self._time.error_ms

    async def brokers_time_ms(self) -> int:
        """Return the local time, corrected by :meth:`clock_error_ms`."""
        error_ms = await self.clock_error_ms()
        return self._connections.wall_ms() - error_ms

    @asynccontextmanager
    async def explaining(self, address: Address) -> AsyncIterator[None]:
        """Wrap a call to one broker; its error says if only this client cannot reach that."""
        began_ms = self._connections.now_ms()
        try:
            yield
        except WrongClusterError as error:
            if error.retriable:
                await self.find_cluster()
            raise
        except OttlaError as error:
            took_ms = self._connections.now_ms() - began_ms
            listed = self.snapshot.brokers.values()
            others = [each for each in listed if each != address]
            others = others or [each for each in self._bootstrap if each != address]
            is_listed = address in listed
            if is_listed and self.paths.failed(address, error, took_ms=took_ms) and others:
                self._turn += 1
                with suppress(OttlaError):
                    other = others[self._turn % len(others)]
                    self._take(await self._request_metadata(other, timeout_ms=PATIENCE_MS))
            if (explained := self.paths.explained(address, error)) is error:
                raise
            raise explained from error

    async def find_cluster(self) -> None:
        """Refresh after a call has reached another cluster, which may have replaced this one.

        Raises :exc:`WrongClusterError` if no retry can succeed.
        """
        try:
            await self._refresh(timeout_ms=self._settings.request_timeout_ms)
        except OttlaError as error:
            if isinstance(error, WrongClusterError) and not error.retriable:
                raise

    def stream_ended(self, address: Address, reason: OttlaError) -> OttlaError:
        """Ask for a new snapshot; return ``reason``, explained as by :meth:`explaining`."""
        self.request_refresh()
        self.paths.failed(address, reason)
        return self.paths.explained(address, reason)

    def addresses(self) -> list[Address]:
        """Return where a broker may be: known ones, then bootstrap addresses.

        Those that timed out recently come later, and those of other clusters last.
        """
        now_ms = self._connections.now_ms()

        def rank(address: Address) -> tuple[bool, float]:
            usable_ms = max(now_ms, self._avoided_until_ms.get(address, now_ms))
            return self._identity.is_foreign(address), usable_ms

        return sorted(dict.fromkeys([*self.snapshot.brokers.values(), *self._bootstrap]), key=rank)

    def timed_out(self, address: Address) -> None:
        """Note that a broker is connected, but did not respond in time."""
        self._avoided_until_ms[address] = self._connections.now_ms() + AVOID_MS

    def want(self, topics: Iterable[str]) -> None:
        """Make these topics part of every refresh, without waiting for the next."""
        new = set(topics) - self._topics
        if new:
            self._topics |= new
            self._watch.topics_changed()
            self._requested.set()

    def create_if_missing(self, topics: Iterable[str]) -> None:
        """Ask brokers to create these topics when they are first used, but not after a deletion.

        Call it before :meth:`want` or :meth:`topic`; it has no effect on topics that are in use.
        """
        self._to_create |= set(topics) - self._topics

    def forget(self, topics: Iterable[str]) -> None:
        """Stop following these topics."""
        if not self._topics.isdisjoint(gone := set(topics)):
            self._topics -= gone
            self._to_create -= gone
            kept = {name: each for name, each in self.snapshot.topics.items() if name not in gone}
            self.snapshot = replace(self.snapshot, topics=kept)
            self._watch.topics_changed()

    def request_refresh(self) -> None:
        """Ask for a new snapshot, without waiting for it: something differs from this one."""
        self._requested.set()

    async def renew(self) -> None:
        """Ask for a new snapshot; wait for it if :meth:`run` does not run, which would fetch it."""
        self._requested.set()
        if not self._runs:
            with suppress(OttlaError):  # who needs it finds out, and asks again
                await self._refresh(timeout_ms=self._settings.request_timeout_ms)

    async def topic(
        self, name: str, *, timeout_ms: float, unknown_wait_ms: float = UNKNOWN_TOPIC_WAIT_MS
    ) -> TopicLeaders:
        """Return the partitions of a topic, asking and waiting for them if necessary.

        From then on the topic is part of every refresh.

        Raises:
            UnknownTopicOrPartitionError: it has not existed for ``unknown_wait_ms``.
            OttlaError: what kept the answer away for ``timeout_ms``, or another refusal.
        """
        is_new = name not in self._topics
        first_error: OttlaError | None = None
        started_ms = self._connections.now_ms()
        backoff = self._connections.backoff()
        while True:
            self._topics.add(name)
            known = self.snapshot.topics.get(name)
            if known is not None and known.error is None:
                if is_new:
                    self._watch.topics_changed()
                return known
            error = await self._look_up(
                name, timeout_ms - (self._connections.now_ms() - started_ms)
            )
            if error is None:
                continue
            if isinstance(error, RequestTimedOutError):
                # Less precise than an earlier answer of a broker, if there is one.
                error = first_error or error
            first_error = error
            delay_ms = backoff.next_delay_ms()
            waited_ms = self._connections.now_ms() - started_ms
            is_unknown = isinstance(error, UnknownTopicOrPartitionError)
            is_settled = waited_ms >= unknown_wait_ms if is_unknown else not error.retriable
            if is_settled or waited_ms + delay_ms >= timeout_ms:
                if is_new:
                    self._topics.discard(name)
                    self._to_create.discard(name)
                raise _about_topic(name, error)
            await asyncio.sleep(delay_ms / 1000)

    async def _look_up(self, name: str, timeout_ms: float) -> OttlaError | None:
        """Refresh for the sake of one topic; return what is wrong with it, or with the refresh."""
        async with self._refreshing:
            known = self.snapshot.topics.get(name)
            # While we waited for the lock, another task may have asked for us.
            if known is None or known.error is not None:
                try:
                    await self._refresh(timeout_ms=max(1.0, timeout_ms))
                except OttlaError as error:
                    return error
                known = self.snapshot.topics.get(name)
        if known is None:
            return MetadataError(f"the broker's metadata lacks topic {name!r}")
        return known.error

    async def _refresh(self, *, timeout_ms: float) -> None:
        """Take the first response of any broker; raise the last one's error if there is none."""
        addresses = self.addresses()
        self._turn += 1
        if self._watch.is_live and self._watch.address in addresses and len(addresses) > 1:
            addresses.remove(self._watch.address)
            addresses = [*_rotated(addresses, self._turn), self._watch.address]
        else:
            addresses = _rotated(addresses, self._turn)
        deadline_ms = self._connections.now_ms() + timeout_ms

        def left_ms() -> float:
            return deadline_ms - self._connections.now_ms()

        async def attempt(address: Address) -> None:
            self._take(await self._request_metadata(address, timeout_ms=left_ms()))

        delay_ms = min(PATIENCE_MS, timeout_ms / len(addresses))
        if failures := await hedge(addresses, attempt, delay_ms=delay_ms):
            await self._after_all_have_failed(failures, left_ms())

    async def _after_all_have_failed(
        self, failures: dict[Address, OttlaError], left_ms: float
    ) -> None:
        """Refresh in the cluster that has replaced this one, or raise the most telling error."""
        errors = {a: error for a, error in failures.items() if isinstance(error, WrongClusterError)}
        if (address := self._identity.follow_bootstrap(errors)) is not None:
            self._take(await self._request_metadata(address, timeout_ms=max(left_ms, PATIENCE_MS)))
        elif len(errors) == len(failures):
            raise self._identity.lost(errors)
        elif at_bootstrap := [errors[each] for each in self._bootstrap if each in errors]:
            raise TransientWrongClusterError(str(at_bootstrap[0]), at_bootstrap[0].reached)
        else:
            raise next(failures[each] for each in reversed(failures.keys()) if each not in errors)

    async def _request_metadata(self, address: Address, *, timeout_ms: float) -> ClusterMetadata:
        cluster = self._connections.to(address).cluster
        topics = sorted(self._topics)
        if not topics:
            # GetMetadata without names would describe every topic there is.
            described = await call(
                cluster.DescribeCluster,
                cluster_pb2.DescribeClusterRequest(without_counts=True),
                address=address,
                timeout_ms=timeout_ms,
            )
            return self._reported(address, described, self.snapshot.with_cluster(described))
        new = sorted(self._topics.intersection((*self._to_create, *self._awaited())))
        if new and new != topics:
            # The flag applies to every topic of a request, so these need a request of their own.
            started_ms = self._connections.now_ms()
            await call(
                cluster.GetMetadata,
                cluster_pb2.GetMetadataRequest(topics=new, allow_auto_creation=True),
                address=address,
                timeout_ms=timeout_ms,
            )
            timeout_ms = max(1.0, timeout_ms - (self._connections.now_ms() - started_ms))
        answer = await call(
            cluster.GetMetadata,
            cluster_pb2.GetMetadataRequest(topics=topics, allow_auto_creation=new == topics),
            address=address,
            timeout_ms=timeout_ms,
        )
        snapshot = self.snapshot.with_metadata(answer, wanted=self._topics)
        return self._reported(address, answer, snapshot)

    def _reported(
        self,
        source: Address,
        answer: cluster_pb2.GetMetadataResponse | cluster_pb2.DescribeClusterResponse,
        snapshot: ClusterMetadata,
    ) -> ClusterMetadata:
        self._identity.check(source, answer.cluster_id)
        self._identity.confirm()
        self._time.received(answer.now_ms)
        if answer.has_controller:
            self.paths.reported(source, snapshot.brokers)
        return snapshot

    def _watched(self, answer: cluster_pb2.WatchMetadataResponse) -> None:
        self._take(
            self.snapshot.with_metadata(
                answer.metadata, wanted=self._topics, deleted=answer.deleted_topics
            )
        )

    def _take(self, snapshot: ClusterMetadata) -> None:
        self.snapshot = snapshot
        if self._to_create:
            self._to_create -= {name for name, each in snapshot.topics.items() if not each.error}
        self._updated.set()
        self._on_update()

    async def _is_updated_soon(self) -> bool:
        """Whether the watch sends something new before it would be time to ask."""
        if not self._watch.is_live:
            return False
        self._updated.clear()
        return await wait_for_event(self._updated, self._settings.retry_backoff_ms)

    def _no_brokers(self, error: OttlaError, timeout_ms: int) -> NoBrokersAvailableError:
        tried = ", ".join(str(address) for address in self._bootstrap)
        text = (
            f"no broker responded at {tried} within {timeout_ms / 1000:g} s ({error}); check that "
            "one is running there ('ottla up' starts one), that bootstrap_servers has its gRPC "
            "port, and that both sides use TLS or neither "
            f"does{self._about_certificates()}{self._about_proxies()}"
        )
        tls = self._connections.tls
        return NoBrokersAvailableError(tls.explained(text) if tls else text)

    def _about_proxies(self) -> str:
        for address in self._bootstrap:
            if variable := self._connections.proxy_to(address):
                return (
                    f"; {variable} routes {address} through a proxy: add the host to NO_PROXY if "
                    "it can be reached directly"
                )
        return ""

    def _about_certificates(self) -> str:
        """A failed handshake looks like a broker that is away; only the broker knows better."""
        if not self._settings.uses_tls:
            return ""
        text = "; with TLS, ssl_ca_location must contain the CA of the broker's certificate"
        if self._settings.ssl_certificate_location is None:
            text += (
                ", and the broker may require a client certificate (ssl_certificate_location and "
                "ssl_key_location)"
            )
        return text


def _rotated(addresses: list[Address], turn: int) -> list[Address]:
    begin = turn % len(addresses)
    return addresses[begin:] + addresses[:begin]


def _have_leaders_changed(
    before: Mapping[str, TopicLeaders], now: Mapping[str, TopicLeaders]
) -> bool:
    """Whether a topic that was known is led by others now."""
    return any(
        name in before and before[name].partitions != leaders.partitions
        for name, leaders in now.items()
    )


def _about_topic(name: str, error: OttlaError) -> OttlaError:
    """Return the error to raise for a topic."""
    if isinstance(error, UnknownTopicOrPartitionError):
        return UnknownTopicOrPartitionError(
            f"topic {name!r} does not exist; check the name, or create it first"
        )
    return error
