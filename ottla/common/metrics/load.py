"""Measures the use of a broker's event loop, for metrics and for the broker's description.

The scheduler counts only work that takes turns. Replication, sessions and the network take none, so
the loop's busy time comes from the kernel. It includes waiting for a processor, because a broker
that gets a third of a core is full at a third of the processor time.

A broker begins a round whenever it can, so a light load has many rounds of one record, and keeps
it surprisingly busy. More load only makes those rounds larger. Their share of the busy time is
estimated by counting them against the live turns.
"""

import asyncio
import time
from collections import defaultdict, deque
from collections.abc import Callable, Mapping, Sequence
from heapq import nlargest
from pathlib import Path
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.common.metrics.counters import Counter, Gauge, Registry
from ottla.common.runtime.intervals import until_next_beat_s
from ottla.common.runtime.scheduler import (
    BROKER,
    OTHERS,
    Client,
    Lane,
    Scheduler,
    Work,
    WorkClass,
    paced,
    running_scheduler,
)
from ottla.model.limits import KIB
from ottla.model.load import NOT_LOGGED_IN, BrokerLoad, ClientCost

LOAD_INTERVAL_MS: Final = 2_000
LOAD_WINDOW_MS: Final = 10_000
CLIENTS_MAX: Final = 10

SMALL_ROUND_BYTES: Final = 16 * KIB
"""A larger round costs more for its content than for being a round."""

TURNS_PER_ROUND: Final = 2.5
"""A small round costs a broker as much as this many single writes, on fast and slow machines."""


class ThreadTimes(NamedTuple):
    """The seconds for which a thread has run, and has waited for a processor."""

    running_s: float
    waiting_s: float


def thread_times() -> ThreadTimes:
    """Measure the calling thread."""
    try:
        waiting_ns = int(Path("/proc/thread-self/schedstat").read_bytes().split()[1])
    except OSError:
        waiting_ns = 0
    return ThreadTimes(time.thread_time(), waiting_ns / 1e9)


class _Sample(Struct, frozen=True, kw_only=True):
    """Totals since the start, and the costs since the previous sample."""

    at_s: float
    thread: ThreadTimes
    used_s: float
    bulk_s: float
    small_rounds: int
    live_turns: int
    live_waited_s: float
    costs_s: Mapping[Client, float]


class LoadMeter:
    """One for a broker."""

    def __init__(self, registry: Registry, times: Callable[[], ThreadTimes] = thread_times) -> None:
        self._times = times
        self._small_rounds = 0
        self._samples: deque[_Sample] = deque(maxlen=LOAD_WINDOW_MS // LOAD_INTERVAL_MS + 1)
        self._busy = Counter(
            "ottla_event_loop_busy_seconds_total",
            "Time in which the event loop was running, or waiting for a processor.",
            registry=registry,
        ).labels()
        self._cpu_wait = Counter(
            "ottla_event_loop_cpu_wait_seconds_total",
            "Time in which the event loop waited for a processor; 0 outside Linux.",
            registry=registry,
        ).labels()
        self._is_saturated = Gauge(
            "ottla_broker_is_saturated",
            "1 if live work filled the event loop, or waited long, in the last ten seconds.",
            registry=registry,
        ).labels()
        self._needed = Gauge(
            "ottla_broker_load_ratio",
            "How near the broker was to its limit in the last ten seconds, from 0 to 1: its busy "
            "time without bulk work, and without small rounds that more load would merge.",
            registry=registry,
        ).labels()
        self._turns = Counter(
            "ottla_scheduler_turns_total",
            "Turns on the event loop, by class of work: control, live or bulk.",
            ["class"],
            registry=registry,
        )
        self._used = Counter(
            "ottla_scheduler_used_seconds_total",
            "Time that turns took. Replication and the brokers' own heartbeats take no turns.",
            ["class"],
            registry=registry,
        )
        self._waited = Counter(
            "ottla_scheduler_waited_seconds_total",
            "Time that turns waited before they ran, added up.",
            ["class"],
            registry=registry,
        )
        self._waiting = Gauge(
            "ottla_scheduler_waiting_turns", "Turns that wait to run.", ["class"], registry=registry
        )

    @property
    def is_saturated(self) -> bool:
        """Whether the broker was saturated at the latest sample."""
        return bool(self._is_saturated.value)

    def round_written(self, size_bytes: int) -> None:
        """Count a write to the journal."""
        self._small_rounds += size_bytes <= SMALL_ROUND_BYTES

    async def run(self) -> None:
        """Take samples until cancelled."""
        while True:
            self.sample(running_scheduler(), asyncio.get_running_loop().time())
            await asyncio.sleep(until_next_beat_s(LOAD_INTERVAL_MS))

    def sample(self, scheduler: Scheduler, now_s: float) -> None:
        """Take a sample, and update the metrics."""
        lanes: dict[WorkClass, list[Lane]] = defaultdict(list)
        for lane in scheduler.lanes.values():
            lanes[lane.allowance.work_class].append(lane)
        for name, its in lanes.items():
            self._turns.labels(name).value = sum(lane.turns for lane in its)
            self._used.labels(name).value = sum(lane.used_s for lane in its)
            self._waited.labels(name).value = sum(lane.waited_s for lane in its)
            self._waiting.labels(name).set(sum(lane.waiting for lane in its))
        sample = _Sample(
            at_s=now_s,
            thread=self._times(),
            used_s=sum(lane.used_s for lane in scheduler.lanes.values()),
            bulk_s=self._used.labels(WorkClass.BULK).value,
            small_rounds=self._small_rounds,
            live_turns=int(self._turns.labels(WorkClass.LIVE).value),
            live_waited_s=self._waited.labels(WorkClass.LIVE).value,
            costs_s=scheduler.take_costs(),
        )
        if self._samples:
            self._busy.inc(_busy_s(self._samples[-1], sample))
            self._cpu_wait.inc(_cpu_wait_s(self._samples[-1], sample))
        self._samples.append(sample)
        load = _load(self._samples)
        self._needed.set(load.needed_share)
        self._is_saturated.set(load.is_saturated)

    async def describe(self) -> BrokerLoad:
        """Return the load up to the latest sample, with the costliest clients."""
        samples = list(self._samples)
        return _load(samples, await _costliest(samples)) if samples else BrokerLoad()


def _elapsed_s(samples: Sequence[_Sample]) -> float:
    """The time before the first sample counts as idle, so that a start is not saturation."""
    return max(samples[-1].at_s - samples[0].at_s, LOAD_WINDOW_MS / 1000)


def _cpu_wait_s(first: _Sample, last: _Sample) -> float:
    return min(max(0, last.thread.waiting_s - first.thread.waiting_s), last.at_s - first.at_s)


def _busy_s(first: _Sample, last: _Sample) -> float:
    """Turns also include waits that the kernel does not report, as for the interpreter's lock."""
    by_kernel_s = last.thread.running_s - first.thread.running_s + _cpu_wait_s(first, last)
    return min(max(by_kernel_s, last.used_s - first.used_s), last.at_s - first.at_s)


def _rounds_s(first: _Sample, last: _Sample) -> float:
    """Return the fixed price of the small rounds, which is paid outside all turns."""
    busy_s = _busy_s(first, last)
    rounds = TURNS_PER_ROUND * (last.small_rounds - first.small_rounds)
    share = rounds / max(1, rounds + last.live_turns - first.live_turns)
    outside_s = max(0, busy_s - (last.used_s - first.used_s))
    return min(outside_s, share * max(0, busy_s - (last.bulk_s - first.bulk_s)))


def _load(samples: Sequence[_Sample], clients: tuple[ClientCost, ...] = ()) -> BrokerLoad:
    first, last, elapsed_s = samples[0], samples[-1], _elapsed_s(samples)
    turns = max(1, last.live_turns - first.live_turns)
    return BrokerLoad(
        busy_share=_busy_s(first, last) / elapsed_s,
        cpu_wait_share=_cpu_wait_s(first, last) / elapsed_s,
        bulk_share=(last.bulk_s - first.bulk_s) / elapsed_s,
        round_share=_rounds_s(first, last) / elapsed_s,
        live_wait_ms=(last.live_waited_s - first.live_waited_s) / turns * 1000,
        clients=clients,
    )


async def _costliest(samples: Sequence[_Sample]) -> tuple[ClientCost, ...]:
    by_host: dict[tuple[str, str], dict[str, float]] = defaultdict(lambda: defaultdict(float))
    costs = (each for sample in samples[1:] for each in sample.costs_s.items())
    async for client, cost_s in paced(costs, Work.CONTROL):
        if client not in (BROKER, OTHERS):
            by_host[client.principal, client.client_id][client.host] += cost_s
    _charge_logins(by_host)
    return tuple(
        ClientCost(
            principal=principal,
            client_id=client_id,
            host=max(hosts, key=hosts.__getitem__),
            hosts=len(hosts),
            share=sum(hosts.values()) / _elapsed_s(samples),
        )
        for (principal, client_id), hosts in nlargest(
            CLIENTS_MAX, by_host.items(), key=lambda each: sum(each[1].values())
        )
    )


def _charge_logins(by_host: dict[tuple[str, str], dict[str, float]]) -> None:
    """Add what a named client cost before its logins to its user, if it has only one."""
    principals: dict[str, list[str]] = defaultdict(list)
    for principal, client_id in by_host:
        if principal != NOT_LOGGED_IN and client_id:
            principals[client_id].append(principal)
    for client_id, (principal, *others) in principals.items():
        before, hosts = (NOT_LOGGED_IN, client_id), by_host[principal, client_id]
        if not others and before in by_host and by_host[before].keys() <= hosts.keys():
            for host, cost_s in by_host.pop(before).items():
                hosts[host] += cost_s
