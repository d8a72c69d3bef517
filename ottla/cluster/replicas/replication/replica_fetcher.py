"""Replicates the partitions that this broker follows, with one link per leading broker.

The replica manager gives partitions their roles. Followers register here, and are replicated
through the link to their leader's broker (:mod:`ottla.cluster.replicas.replication.leader_link`). A
link is opened for its first partition and closed after its last. Partitions are added and removed
without disturbing others.

    replica manager ──follow──► Following ──assign──► ReplicaFetcher ──► FollowLink to broker 2
                                    │ truncate              │       └──► FollowLink to broker 3
                                    └──► LogTruncator       └ addresses: metadata cache

The throttle for out-of-sync replicas is divided equally between the links. That is approximate, but
enough to leave bandwidth for other traffic.

A broker whose directory has failed stops replicating, so that leaders remove it from the in-sync
replicas: it could lose what it acknowledged.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable
from concurrent.futures import Executor
from typing import Final, NamedTuple, Protocol

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.follower import Following
from ottla.cluster.replicas.partitions.truncation import LogTruncator, PlannedTruncation
from ottla.cluster.replicas.replication.follow_call import FollowCall
from ottla.cluster.replicas.replication.index_report import IndexReport
from ottla.cluster.replicas.replication.leader_link import FollowLink
from ottla.cluster.replicas.replication.link_status import LinkStatus
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.listeners import REPLICATION_NAMES
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.model.administration import LinkFailure
from ottla.model.ids import BrokerEpoch, BrokerId
from ottla.model.image import BrokerImage, ClusterImage
from ottla.model.limits import FOLLOW_CREDIT_BYTES, FOLLOWER_CACHED_BYTES
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.log.log import PartitionLog
from ottla.storage.log.removal import RemovedSegments
from ottla.v1.replication_pb2 import FollowerIdentity

LINK_IDLE_MS: Final = 1_000
"""How long a link without partitions is kept: a leader that loses all of them in a brief failure
often gets some back.
"""


REGISTRATION_WAIT_MS: Final = 60_000
"""How long to wait for the metadata of both brokers before each warning."""


class _LeaderTarget(NamedTuple):
    """The address of a leader, and the broker epoch with which this broker calls it."""

    address: Address
    replication_port: int | None
    broker_epoch: BrokerEpoch


class ThrottledLink(Protocol):
    """A link that shares the catch-up rate with others."""

    @property
    def is_catching_up(self) -> bool:
        """Whether one of the link's replicas is not in sync."""


def share_of(bytes_per_second: int, links: Iterable[ThrottledLink]) -> int:
    """Return the bytes per second for each link that is catching up; at least 1."""
    sharing = sum(link.is_catching_up for link in links)
    return max(1, bytes_per_second // max(1, sharing))


class ReplicaFetcher:
    """The follower's side of replication, for one broker. Used on one event loop."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        incarnation_id: bytes,
        metadata: MetadataCache,
        dial: Callable[[Address, int | None, LinkStatus], Awaitable[FollowCall]],
        address_of: Callable[[BrokerImage], Address],
        logs: LogManager,
        directory: DataDirectory,
        rounds: Rounds,
        clock: Clock,
        log_thread: Executor,
        lag_time_max_ms: int,
        catch_up_rate: Callable[[], int | None] = lambda: None,
    ) -> None:
        """Replicate into ``logs`` from the brokers that ``metadata`` and ``address_of`` locate.

        ``dial`` gets a broker's address and replication port, waits until it is reachable, and
        calls it. No broker is called before ``metadata`` has this broker's ``incarnation_id``.
        ``catch_up_rate`` returns the bytes per second for replicas that are not in sync, or
        ``None`` for no limit. Leaders wait ``lag_time_max_ms`` for a heartbeat.
        """
        self._broker_id = broker_id
        self._incarnation_id = incarnation_id
        self._metadata = metadata
        self._dial_address = dial
        self._address_of = address_of
        self._logs = logs
        self._directory = directory
        self._rounds = rounds
        self._clock = clock
        self._lag_time_max_ms = lag_time_max_ms
        self._catch_up_rate = catch_up_rate
        self.is_index_behind: Callable[[Following], bool] = lambda _: False
        """Whether a partition's key index is far behind; the owner of the indexes sets it."""
        self._truncator = LogTruncator(
            logs=logs, rounds=rounds, spare=directory.spare, clock=clock, log_thread=log_thread
        )
        self._log_thread = log_thread
        self._dropping: set[PartitionLog] = set()
        self._links: dict[BrokerId, FollowLink] = {}
        self._assigned: dict[Following, FollowLink] = {}
        self._called: dict[BrokerId, _LeaderTarget | None] = {}
        self._running: dict[BrokerId, asyncio.Task[None]] = {}
        self._changed = asyncio.Event()
        metadata.subscribe(self._image_published)

    # --- For followers ---

    def assign(self, following: Following) -> None:
        """Replicate a partition from its leader until :meth:`release`."""
        if self._directory.failure is not None:
            return
        link = self._links.get(following.leader)
        if link is None:
            link = FollowLink(
                following.leader,
                dial=self._dial,
                clock=self._clock,
                rounds=self._rounds,
                directory=self._directory,
                catch_up_rate=self._share_of_rate,
                lag_time_max_ms=self._lag_time_max_ms,
                indexes=IndexReport(self._is_indexing),
            )
            self._links[following.leader] = link
            self._changed.set()
        self._assigned[following] = link
        link.add(following)

    def _is_indexing(self, following: Following) -> bool:
        return self.is_index_behind(following)

    def _share_of_rate(self) -> int | None:
        """Return one link's bytes per second for replicas that are not in sync."""
        rate = self._catch_up_rate()
        return None if rate is None else share_of(rate, self._links.values())

    def release(self, following: Following) -> None:
        """Stop replicating a partition, and drop later messages for it."""
        link = self._assigned.pop(following, None)
        if link is not None:
            link.remove(following)

    def truncate(self, planned: PlannedTruncation) -> None:
        """Pass a planned truncation of a log to the truncator."""
        self._truncator.truncate(planned)

    def remove_later(self, removed: RemovedSegments, delay_ms: int) -> None:
        """Delete the files of removed segments after ``delay_ms``."""
        self._logs.retention.remove_later(removed, due_ms=self._clock.now_ms() + delay_ms)

    def drop_cached(self, log: PartitionLog) -> None:
        """Soon evict all but the newest records of a log from the page cache."""
        if log not in self._dropping:
            self._dropping.add(log)
            self._log_thread.submit(self._drop_cached, log)

    def _drop_cached(self, log: PartitionLog) -> None:
        """Evict on the log thread, including older records that were unwritten last time."""
        self._dropping.discard(log)
        log.drop_cached(kept_bytes=FOLLOWER_CACHED_BYTES, bytes_max=2 * FOLLOW_CREDIT_BYTES)

    def leaders(self) -> Collection[BrokerId]:
        """Return the brokers that this one follows, or did until a moment ago."""
        return self._links.keys()

    def lost_leaders(self) -> dict[BrokerId, float]:
        """Return the brokers whose links broke, and when, by the event loop's clock."""
        return {
            leader: link.broken_at_s
            for leader, link in self._links.items()
            if link.broken_at_s is not None
        }

    def link_failures(self) -> tuple[LinkFailure, ...]:
        """Return why this broker cannot replicate from leaders, or not at their fastest port."""
        return tuple(filter(None, (link.failure for link in self._links.values())))

    # --- Start and end ---

    async def run(self) -> None:
        """Run the links and truncate logs, until cancelled."""
        truncating = may_go_unretrieved(
            asyncio.create_task(self._truncator.run(), name="log truncation")
        )
        try:
            while True:
                await self._watch_links(truncating)
        finally:
            tasks = [truncating, *self._running.values()]
            self._running.clear()
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)

    async def _watch_links(self, truncating: asyncio.Task[None]) -> None:
        """Start and stop links as needed; raise the error of a task that has ended."""
        for leader, link in self._links.items():
            if leader not in self._running:
                running = asyncio.create_task(link.run(), name=f"link to {leader}")
                self._running[leader] = may_go_unretrieved(running)
        changed = asyncio.create_task(self._changed.wait())
        tasks = {changed, truncating, *self._running.values()}
        try:
            done, _ = await asyncio.wait(
                tasks, timeout=LINK_IDLE_MS / 1000, return_when=asyncio.FIRST_COMPLETED
            )
        finally:
            changed.cancel()
        for task in done - {changed}:
            # Neither the truncator nor a link ends by itself, so this raises its error.
            await task
            raise AssertionError(f"{task.get_name()} ended")
        self._changed.clear()
        if self._directory.failure is not None:
            for following in list(self._assigned):
                self.release(following)
        if not done:
            for leader in [leader for leader, link in self._links.items() if link.is_empty]:
                await self._give_up(leader)

    async def _give_up(self, leader: BrokerId) -> None:
        task = self._running.pop(leader, None)
        if task is not None:
            task.cancel()
            await asyncio.wait([task])
        self._called.pop(leader, None)
        # A partition may have been assigned meanwhile; then the link is started again.
        if self._links[leader].is_empty:
            del self._links[leader]

    # --- Calling ---

    async def _dial(self, status: LinkStatus) -> tuple[FollowCall, FollowerIdentity]:
        """Call a leader once the metadata has both brokers, and the leader is reachable."""
        leader = status.leader
        while True:
            image = await self._metadata.wait_for(
                lambda image: self._to_call(leader, image) is not None,
                timeout_ms=REGISTRATION_WAIT_MS,
                what=f"the registration of broker {leader} or of this broker ({self._broker_id})",
            )
            self._called[leader] = called = self._to_call(leader, image)
            assert called is not None
            call = await self._dial_address(called.address, called.replication_port, status)
            if self._to_call(leader, self._metadata.image) == called:
                identity = FollowerIdentity(
                    cluster_id=self._metadata.image.cluster_id,
                    broker_id=self._broker_id,
                    broker_epoch=called.broker_epoch,
                )
                return call, identity
            call.cancel()

    def _to_call(self, leader: BrokerId, image: ClusterImage) -> _LeaderTarget | None:
        """Return the address of a leader, and the broker epoch with which to call it."""
        broker, me = image.brokers.get(leader), image.brokers.get(self._broker_id)
        if broker is None or me is None or me.incarnation_id != self._incarnation_id:
            return None
        ports = (port for name, _, port in broker.grpc_listeners if name in REPLICATION_NAMES)
        return _LeaderTarget(self._address_of(broker), next(ports, None), me.broker_epoch)

    def _image_published(self, image: ClusterImage) -> None:
        """Divide the rate; reconnect if a leader has moved or this broker has a new epoch."""
        for link in self._links.values():
            link.rate_changed()
        for leader, called in list(self._called.items()):
            if self._to_call(leader, image) != called and leader in self._links:
                del self._called[leader]
                self._links[leader].restart()
