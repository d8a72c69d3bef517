"""A healthy cluster on ordinary links and disks. None of this may demote a broker."""

import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from typing import Final

from benchmarks.hosts import site as sites
from benchmarks.hosts.network import BULK_MTU, ETHERNET_MTU
from benchmarks.hosts.site import Requests, Site
from benchmarks.load.tenants import probes
from benchmarks.load.tenants.bulk_writers import kafka_bulk, ottla_bulk
from benchmarks.load.tenants.process import Work
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import ordinary
from benchmarks.peers.bench import Bench
from benchmarks.systems.ottla_brokers import Ottla

ZONES: Final = (2, 3)
"""The round trip between brokers and the time of a sync, in milliseconds: a cloud's region."""
SLOWER: Final = ((0.5, 10), (30, 3))
"""The same, with slow disks and between regions."""
RATE: Final = 300
FAR_MS: Final = 80
SYNCS_PER_S: Final = 200
MANY_PARTITIONS: Final = 300
FAR_CLIENTS: Final = "far-clients"
SLOW_DISKS: Final = "slow-disks"

_BULK_PARTITIONS: Final = 6
_PROBE_RATE: Final = 40
_ZONES_TURNS: Final = 3
"""Per round, so that it has several beside one of ``degraded``, which takes minutes."""


def work_of(round_trip_ms: float, sync_ms: float) -> str:
    """Return the name under which a round is kept."""
    return f"round trip {round_trip_ms} ms, sync {sync_ms} ms"


def _in_turns(
    run: Callable[[Bench, Site], None], bench: Bench, *, mtu: int = BULK_MTU, turns: int = 1
) -> None:
    """Run all systems side by side, each on its own hosts."""
    with ExitStack() as undo:
        entrants = []
        for kind in sites.kinds_of(bench):
            with bench.attempt(kind.name):
                site = undo.enter_context(sites.healthy(bench, kind, bench.scenario, mtu=mtu))
                entrants += site.variants()
        for site in bench.turns(entrants * turns):
            with bench.attempt(site.system.name):
                site.hosts.set_all()
                bench.wait_for_quiet([each.system for each in entrants])
                run(bench, site)


class _Measurement:
    """Counts the demotions and the disturbances of one round."""

    def __init__(self, bench: Bench, site: Site) -> None:
        self._bench, self._site = bench, site
        self._demotions = site.demotions()
        self._meter = sites.StrangersMeter(site)

    def record(self, work: str, figures: Mapping[str, float]) -> None:
        demotions = {"demotions": self._site.demotions() - self._demotions}
        doubts = self._meter.doubts()
        self._bench.record(work, self._site.system, {**figures, **demotions}, doubts)


def _round_trips(delays_ms: Sequence[tuple[float, float]], bench: Bench, site: Site) -> None:
    lone = ordinary.franz_go(bench, {"clients": 1, "linger-ms": 0, "seconds": 3})
    paced = ordinary.franz_go(bench, {"clients": 30, "rate": RATE, "linger-ms": 0, "seconds": 5})
    hosts = site.hosts
    with site.system.topic(ordinary.PARTITIONS) as load:
        for round_trip_ms, sync_ms in delays_ms:
            measurement = _Measurement(bench, site)
            hosts.set_all(round_trip_ms=round_trip_ms, sync_ms=sync_ms)
            hosts.set_links(hosts.clients, hosts.brokers)
            alone, together = lone(site.system, load), paced(site.system, load)
            figures = {"lone p50": alone["p50"], "p50": together["p50"], "p99": together["p99"]}
            figures["paced / lone"] = together["p50"] / alone["p50"]
            measurement.record(work_of(round_trip_ms, sync_ms), figures)


def _far_clients(bench: Bench, site: Site) -> None:
    measurement = _Measurement(bench, site)
    figures = {"librdkafka MB/s": _megabytes_per_s(bench, site, kafka_bulk)}
    if isinstance(site.system, Ottla):
        figures["ottla.client MB/s"] = _megabytes_per_s(bench, site, ottla_bulk)
        figures["ottla.client / librdkafka"] = (
            figures["ottla.client MB/s"] / figures["librdkafka MB/s"]
        )
    measurement.record(FAR_CLIENTS, figures)


def _megabytes_per_s(bench: Bench, site: Site, work: Work) -> float:
    with site.system.topic(_BULK_PARTITIONS) as load:
        site.hosts.set_links(site.hosts.clients, site.hosts.brokers, round_trip_ms=FAR_MS)
        with site.tenant(work, load.topic, _BULK_PARTITIONS) as writer:
            writer.wait_until_ready()
            time.sleep(2 * bench.scale)  # TCP's slow start
            before, began_s = writer.tally.done, time.monotonic()
            time.sleep(4 * bench.scale)
            writer.wait_until(lambda: writer.tally.done > before, "write")
            rate = (writer.tally.done - before) / (time.monotonic() - began_s)
        site.hosts.set_all()
    return rate


def _slow_disks(bench: Bench, site: Site) -> None:
    system, measurement = site.system, _Measurement(bench, site)
    wide, partitions = f"load-wide-{time.time_ns()}", bench.choices.sized(MANY_PARTITIONS)
    with system.topic(_BULK_PARTITIONS) as narrow:
        site.hosts.set_all(round_trip_ms=1, sync_ms=1e3 / SYNCS_PER_S, syncs_per_s=SYNCS_PER_S)
        creation = partial(_die_during_creation, bench, site, wide, partitions)
        figures = {"creation ms": _slowest_ms(site, narrow.topic, creation)}
        system.start()
        system.wait_in_sync(wide)
        figures["return ms"] = _slowest_ms(site, wide, partial(_die_and_return, bench, site, wide))
        site.hosts.set_all()
    measurement.record(SLOW_DISKS, figures)
    system.delete_topics_containing(wide)


def _slowest_ms(site: Site, topic: str, action: Callable[[], float]) -> float:
    """The action returns from when writes count; they do until it ends."""
    with site.tenant(probes.kafka, topic, _PROBE_RATE) as probe:
        sites.wait_until_working(probe)
        from_s, to_s = action(), time.monotonic()
        sites.wait_for_requests([probe], due_before_s=to_s)
        return Requests(probe).latency_ms(100, from_s, to_s)


def _kill_follower(site: Site) -> None:
    site.system.kill((site.system.controller() + 1) % site.system.size)


def _die_during_creation(bench: Bench, site: Site, topic: str, partitions: int) -> float:
    time.sleep(2 * bench.scale)
    began_s = time.monotonic()
    with ThreadPoolExecutor(1) as thread:
        created = thread.submit(site.system.create, topic, partitions)
        time.sleep(max(0.5, bench.scale))
        _kill_follower(site)
        with suppress(BenchmarkError):  # the victim may have had the request; the topic is awaited
            created.result()
    time.sleep(12 * bench.scale)  # the response may precede the work
    return began_s


def _die_and_return(bench: Bench, site: Site, topic: str) -> float:
    time.sleep(15 * bench.scale)  # until most partitions have a record
    _kill_follower(site)
    time.sleep(12 * bench.scale)
    began_s = time.monotonic()
    site.system.start()
    site.system.wait_in_sync(topic)
    time.sleep(12 * bench.scale)  # it leads again
    return began_s


SCENARIOS: Final = {
    # With the MTU of "degraded", this takes over its warm brokers.
    "zones": partial(
        _in_turns, partial(_round_trips, [ZONES]), mtu=ETHERNET_MTU, turns=_ZONES_TURNS
    ),
    "round-trips": partial(_in_turns, partial(_round_trips, SLOWER)),
    FAR_CLIENTS: partial(_in_turns, _far_clients),
    SLOW_DISKS: partial(_in_turns, _slow_disks),
}
