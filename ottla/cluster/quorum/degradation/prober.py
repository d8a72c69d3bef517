"""Measures this broker's event loop, its disk and its links, for its heartbeats.

Probes do not depend on the workload, so they compare brokers that lead, follow or are demoted, and
cost the write path nothing. They run only while delays would matter: while records are written, a
broker reports a delay or is demoted, or a link's usual round trip is not known yet. And since a
probe can delay a write, they are rare until a broker reports a delay, or a writer waits for a whole
tick. Then they are *close*: they begin at every tick.

A link is compared with its own past, so a broker that has been far away from the start is not slow.

Probes of all pairs would grow with the square of the brokers, and so would their connections. So in
a large cluster, a broker probes only the leaders that it follows, a fixed sample of the others, and
any link that was slow at its last probe.
"""

import asyncio
import heapq
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Mapping
from collections.abc import Set as AbstractSet
from functools import partial
from hashlib import sha256
from typing import Final

from msgspec import Struct, field

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.agreement.clock import ClusterClock
from ottla.cluster.quorum.degradation.meter import DelayMeter
from ottla.cluster.quorum.disk_state import DiskState
from ottla.common.metrics.load import ThreadTimes
from ottla.common.runtime.intervals import until_next_beat_s
from ottla.controller.suspects import NOTICEABLE_MS
from ottla.model.delays import Delays
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage

TICK_MS: Final = 250
RARE_INTERVAL_MS: Final = 1_500
"""The interval of the probes of the disk and of one link. These probes begin with a heartbeat, to
delay the same write."""

LINKS_PER_CLOSE_TICK: Final = 4
"""The number of links that a tick of close probes covers. In a large cluster the links take turns,
and slow ones are probed in addition."""

SAMPLED_PEERS: Final = 12
"""Up to this many peers, all are probed."""

ACTIVE_MS: Final = 10_000
"""How long probes continue after the last reason for them."""

CLOSE_MS: Final = 10_000
"""How long close probes continue after the last reason for them. They must last from one short
delay to the next."""

FIRST_PROBES: Final = 4
"""The number of probes of a link before its shortest round trip is believed. The first probe also
makes the connection."""

REPORTED_MIN_MS: Final = 5

BUSY_SHARE: Final = 0.5
"""A busy broker runs, or waits for a processor, for at least this share of the time."""

RUNNING_SHARE: Final = 0.1
"""One that runs for less than this is starved, not busy."""


class _Link(Struct):
    host: str
    meter: DelayMeter = field(default_factory=DelayMeter)
    is_probing: bool = False
    probes: int = 0
    shortest_ms: int = 0
    delay_ms: int = 0
    """The link's delay as it was last reported."""


class _Totals(Struct, frozen=True):
    at_ms: int
    times: ThreadTimes
    written_bytes: int


class Prober:
    """Measures this broker's event loop, disk and links. It is used on one event loop."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        applied: MetadataCache,
        clock: ClusterClock,
        probe_link: Callable[[BrokerImage], Awaitable[bool]],
        leaders: Callable[[], Collection[BrokerId]],
        probe_disk: Callable[[], Awaitable[object]],
        directory: DiskState,
        waiting_writers: Callable[[], AbstractSet[object]],
        processor_times: Callable[[], ThreadTimes],
    ) -> None:
        """``probe_link`` returns, within a bounded time, whether the peer has responded.

        ``leaders`` returns the brokers that this one replicates from.
        """
        self._broker_id = broker_id
        self._applied = applied
        self._clock = clock
        self._probe_link = probe_link
        self._leaders = leaders
        self._probe_disk = probe_disk
        self._directory = directory
        self._waiting_writers = waiting_writers
        self._processor_times = processor_times
        self._loop, self._disk = DelayMeter(), DelayMeter()
        self._links: dict[BrokerId, _Link] = {}
        self._brokers: Mapping[BrokerId, BrokerImage] = {}
        self._sample: frozenset[BrokerId] = frozenset()
        self._probed: set[BrokerId] = set()
        self._turns: deque[BrokerId] = deque()
        self._totals = self._read_totals()
        self._active_until_ms = self._close_until_ms = 0
        self._woken = asyncio.Event()
        self.latest = Delays()
        """The last report."""

    def report(self) -> Delays:
        """Return the delays since the previous report, or that report if it is a moment old."""
        if self._clock.now_ms() - self._totals.at_ms < TICK_MS:
            return self.latest  # The first heartbeats of a session are no separate evidence.
        before, now = self._totals, self._read_totals()
        self._totals = now
        self._follow_brokers()
        if now.written_bytes != before.written_bytes or self._has_new_link():
            self.keep_probing()
        elapsed_s = max(1, now.at_ms - before.at_ms) / 1000
        running = (now.times.running_s - before.times.running_s) / elapsed_s
        waiting = (now.times.waiting_s - before.times.waiting_s) / elapsed_s
        wants_processor = running + waiting >= BUSY_SHARE
        self.latest = Delays(
            number=self.latest.number + 1,
            disk_ms=self._disk.take(now.at_ms),
            loop_ms=self._loop.take(now.at_ms),
            links_ms=self._take_links(now.at_ms),
            is_busy=wants_processor and running >= RUNNING_SHARE,
            is_starved=wants_processor and running < RUNNING_SHARE,
            written_bytes_per_second=int((now.written_bytes - before.written_bytes) / elapsed_s),
            clock_ahead_ms=self._clock.ahead_ms or 0,
            is_disk_full=self._directory.is_full,
            has_disk_failed=self._directory.failure is not None,
        )
        return self.latest

    def keep_probing(self, *, closely: bool = False) -> None:
        """Probe for some more seconds."""
        if closely:
            self._close_until_ms = self._clock.now_ms() + CLOSE_MS
        self._active_until_ms = self._clock.now_ms() + ACTIVE_MS
        self._woken.set()

    async def run(self) -> None:
        """Probe whenever that is wanted, until cancelled."""
        writers: AbstractSet[object] = frozenset()
        rare_at_ms = 0
        async with asyncio.TaskGroup() as probes:
            while True:
                if self._clock.now_ms() >= self._active_until_ms:
                    self._woken.clear()
                    await self._woken.wait()
                earlier, writers = writers, self._waiting_writers()
                # A writer that was waiting at the previous tick too has waited for a whole one.
                if not writers.isdisjoint(earlier):
                    self.keep_probing(closely=True)
                if self._clock.now_ms() < self._close_until_ms or self._has_new_link():
                    self._begin_probes(probes, turns=LINKS_PER_CLOSE_TICK)
                # Half a tick of slack, or a tick that comes slightly early would miss the
                # heartbeat.
                elif self._clock.now_ms() >= rare_at_ms - TICK_MS // 2:
                    self._begin_probes(probes, turns=1)
                    rare_at_ms = self._after(until_next_beat_s(RARE_INTERVAL_MS))
                # The event loop's probe is this sleep: it begins when the timer is due, so it
                # measures only how late that is.
                self._loop.begin(self._after(pause_s := until_next_beat_s(TICK_MS)))
                await asyncio.sleep(pause_s)
                self._loop.end(self._clock.now_ms())

    def _after(self, duration_s: float) -> int:
        return self._clock.now_ms() + round(duration_s * 1000)

    def _read_totals(self) -> _Totals:
        return _Totals(self._clock.now_ms(), self._processor_times(), self._directory.written_bytes)

    def _has_new_link(self) -> bool:
        return any(each.probes < FIRST_PROBES for each in self._serving_links().values())

    def _follow_brokers(self) -> None:
        """Choose the links. Each keeps its past for as long as its peer has the same host."""
        brokers, me = self._applied.image.brokers, self._broker_id
        if brokers is not self._brokers:
            self._brokers, self._sample = brokers, _sample(me, brokers)
        slow = {key for key, link in self._links.items() if link.delay_ms > NOTICEABLE_MS}
        self._probed = (brokers.keys() & {*self._sample, *self._leaders(), *slow}) - {me}
        self._links = {
            key: link
            for key, link in self._links.items()
            if key in brokers and brokers[key].host == link.host
        }
        for key in sorted(self._probed - self._links.keys()):
            self._links[key] = _Link(brokers[key].host)

    def _serving_links(self) -> dict[BrokerId, _Link]:
        brokers = self._applied.image.brokers
        return {
            key: link
            for key, link in self._links.items()
            if key in self._probed and key in brokers and not brokers[key].fenced
        }

    def _take_links(self, now_ms: int) -> dict[int, int]:
        serving, delays_ms = self._serving_links(), {}
        for key, link in self._links.items():
            if key not in serving and not link.is_probing:
                link.meter = DelayMeter()  # Its absence is no delay once it is back.
            # Up to twice its shortest round trip is ordinary variation, which grows with distance.
            link.delay_ms = link.meter.take(now_ms) - 2 * link.shortest_ms
            if key in serving and link.delay_ms >= REPORTED_MIN_MS:
                delays_ms[int(key)] = link.delay_ms
        return delays_ms

    def _begin_probes(self, probes: asyncio.TaskGroup, *, turns: int) -> None:
        if not self._disk.is_waiting:
            self._disk.begin(self._clock.now_ms())
            probes.create_task(self._measure_disk())
        serving = self._serving_links()
        due = [peer for peer, link in serving.items() if link.delay_ms > NOTICEABLE_MS]
        for _ in range(min(turns, len(serving))):
            if not self._turns:
                self._turns.extend(serving)
            due.append(self._turns.popleft())
        for peer in due:
            if peer in serving and not serving[peer].is_probing:
                serving[peer].is_probing = True
                probes.create_task(self._measure(serving[peer], self._applied.image.brokers[peer]))

    async def _measure_disk(self) -> None:
        await self._probe_disk()
        self._disk.end(self._clock.now_ms())

    async def _measure(self, link: _Link, peer: BrokerImage) -> None:
        """Probe a link once. After a failure its delay keeps growing, until a probe succeeds."""
        link.meter.begin(self._clock.now_ms())
        if await self._probe_link(peer):
            round_trip_ms = link.meter.end(self._clock.now_ms())
            link.shortest_ms = (
                min(link.shortest_ms, round_trip_ms) if link.probes else round_trip_ms
            )
            link.probes += 1
        link.is_probing = False


def _sample(me: BrokerId, brokers: Collection[BrokerId]) -> frozenset[BrokerId]:
    """Return peers from all over the cluster. A broker that joins or leaves changes at most one."""
    peers = (each for each in brokers if each != me)
    return frozenset(heapq.nsmallest(SAMPLED_PEERS, peers, key=partial(_rank, me)))


def _rank(one: BrokerId, other: BrokerId) -> bytes:
    """Both ends of a link rank it the same, so every broker is in about as many samples."""
    return sha256(b"%d %d" % (min(one, other), max(one, other))).digest()
