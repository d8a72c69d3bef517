"""The measurements. A topic has one partition, as the peers have one Raft group."""

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Final

from benchmarks import processes
from benchmarks.keys import rows
from benchmarks.load import logins, programs
from benchmarks.peers.bench import Bench, say
from benchmarks.peers.results import OTTLA
from benchmarks.systems.jetstream import JetStreamBuckets
from benchmarks.systems.ottla_brokers import Ottla
from benchmarks.systems.system import System, addresses_of

_FEW_KEYS: Final = 1_000
_MILLION: Final = 1_000_000
_FILL_TIMEOUT_S: Final = 3_600
_MANY_CLIENTS: Final = {"seconds": 1.5, "processes": 2, "tasks": 32}


@dataclass(frozen=True, slots=True)
class KeyTopic:
    """A topic, and the number of keys that can be read from it."""

    system: System
    name: str
    key_count: int

    def command(self, work: str, *, without: int | None = None, **flags: object) -> list[str]:
        """Return the load's command. It names the leader first, unless that is left out."""
        system = self.system
        ports = system.peer_ports if isinstance(system, Ottla) and work != "fill" else system.ports
        leader = system.leader(self.name)
        brokers = sorted(set(range(system.size)) - {without}, key=lambda each: each != leader)
        flags |= {"work": work, "topic": self.name, "keys": self.key_count}
        flags["system"] = OTTLA if isinstance(system, Ottla) else system.name
        flags |= logins.as_flag(system.load_for(self.name, 1).settings)
        flags["brokers"] = addresses_of([ports[each] for each in brokers])
        return [*system.python, "-m", "benchmarks.keys.load", *programs.flags(flags)]


@contextmanager
def key_topic(
    system: System, key_count: int = 0, unread: int = 0, *, has_index: bool = True
) -> Iterator[KeyTopic]:
    """Provide a new topic with so many keys."""
    configs = {"key.index": "true"} if has_index and isinstance(system, Ottla) else {}
    with system.topic(configs=configs) as load:
        topic, began_s = KeyTopic(system, load.topic, key_count), time.monotonic()
        if key_count:
            programs.run_rounds(topic.command("fill", unread=unread), _FILL_TIMEOUT_S)
            took_s = time.monotonic() - began_s
            say(f"  {system.name} stored {key_count + unread:,} keys in {took_s:.0f} s")
        yield topic


def latency(bench: Bench) -> None:
    """One client."""
    _take_turns(bench, bench.systems(3), rows.ONE_CLIENT, seconds=1.0)


def rate(bench: Bench) -> None:
    """64 clients."""
    _take_turns(bench, bench.systems(3), rows.MANY_CLIENTS, **_MANY_CLIENTS)


def appends(bench: Bench, **options: str) -> None:
    """Measure only the conditional appends of 64 clients."""
    _take_turns(bench, bench.systems(3, **options), {"append": bench.scenario}, **_MANY_CLIENTS)


def _take_turns(
    bench: Bench, systems: Sequence[System], works: dict[str, str], **flags: float
) -> None:
    with ExitStack() as stack:
        entrants = []
        for system in systems:
            plain = stack.enter_context(key_topic(system, has_index=False))
            indexed = stack.enter_context(key_topic(system, _FEW_KEYS if "read" in works else 0))
            entrants += [(plain if work == "write" else indexed, work) for work in works]
        for topic, work in bench.turns(entrants):
            _measure(bench, works[work], topic, work, **flags)


def _measure(
    bench: Bench, name: str, topic: KeyTopic, work: str, *, seconds: float, **flags: float
) -> None:
    system = topic.system
    with bench.attempt(system.name):
        flags |= {"seconds": seconds * bench.scale, "lead-in": bench.lead_in_s}
        command = topic.command(work, **flags)
        meter = bench.quiet_meter(system)
        figures = programs.run_windowed(command, meter.brokers_s)
        figures["MB"] = max(map(_memory_mb, system.pids))
        bench.record(name, system, figures, meter.doubts())


def _memory_mb(pid: int) -> float:
    return sum(map(processes.resident_mb, [pid, *processes.descendants(pid)]))


class LargeStores:
    """Clusters with millions of keys. Each is filled once, at its first use."""

    def __init__(self, stack: ExitStack, tenfold: Sequence[type[System]], scale: float) -> None:
        self._stack = stack
        self._tenfold = tenfold
        self._key_count = max(1, int(_MILLION * scale))
        self._topics: list[KeyTopic] = []

    def size(self, bench: Bench) -> None:
        """Reads and memory with one million keys, and with ten million in another cluster.

        Both read the same million keys, which are scattered over the whole index.
        """
        entrants = [(rows.MILLION, topic) for topic in self._millions(bench)]
        with ExitStack() as stack:
            kinds = [kind for kind in bench.kinds if kind in self._tenfold]
            larger = _filled(bench, stack, kinds, self._key_count, unread=9 * self._key_count)
            entrants += [(rows.TEN_MILLION, topic) for topic in larger]
            for name, topic in bench.turns(entrants):
                bench.wait_for_quiet([each.system for _, each in entrants])
                _measure(bench, name, topic, "read", seconds=1.5)

    def failover(self, bench: Bench) -> None:
        """``kill -9`` of the leader, which is restarted for the next round."""
        for topic in bench.turns(self._millions(bench)):
            system = topic.system
            with bench.attempt(system.name):
                system.start()
                system.wait_in_sync(topic.name)
                bench.wait_for_quiet([system])
                leader = system.leader(topic.name)
                command = topic.command("failover", without=leader, victim=system.pid_of(leader))
                meter = bench.quiet_meter(system)
                try:
                    (figures,) = programs.run_rounds(command)
                finally:
                    system.kill(leader)
                bench.record(rows.FAILOVER, system, figures, meter.doubts())

    def _millions(self, bench: Bench) -> list[KeyTopic]:
        bench.stop()
        self._topics = self._topics or _filled(bench, self._stack, bench.kinds, self._key_count)
        return self._topics


def _filled(
    bench: Bench, stack: ExitStack, kinds: Sequence[type[System]], key_count: int, unread: int = 0
) -> list[KeyTopic]:
    topics = []
    for kind in kinds:
        with bench.attempt(kind.name):
            system = stack.enter_context(kind(bench.directory, 3))
            if isinstance(system, JetStreamBuckets):  # a sync for each key would take too long
                system.restart(syncs=False)
            topic = stack.enter_context(key_topic(system, key_count, unread))
            if isinstance(system, JetStreamBuckets):
                system.restart(syncs=True)
            system.wait_in_sync(topic.name)
            topics.append(topic)
    return topics
