"""A broker reports the delays of its disk and links, and probes only while they would matter."""

import asyncio
import random
from pathlib import Path

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.agreement.clock import ClusterClock
from ottla.cluster.quorum.degradation.meter import DelayMeter
from ottla.cluster.quorum.degradation.prober import ACTIVE_MS, SAMPLED_PEERS, Prober
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.common.metrics.load import ThreadTimes
from ottla.controller.agreement import AgreedTime
from ottla.model.errors import DiskFullError
from ottla.model.replacing import replace
from simulation.loop import let_pass, run_in_virtual_time
from tests.cluster.quorum.controller.controllers import VirtualClock
from tests.controller.metadata import Metadata

BEAT_MS = 500


class Machine:
    """That of broker 1, with links to the brokers after it."""

    def __init__(self, brokers):
        self.metadata = Metadata(brokers=brokers)
        self.applied = MetadataCache(self.metadata.machine.image)
        self.clock = VirtualClock()
        self.sync_ms, self.round_trips_ms = 2, dict.fromkeys(range(2, brokers + 1), 1)
        """A round trip of ``None`` fails."""
        self.probes, self.writers, self.leaders = 0, set(), set()
        self.probed = set()
        self.directory = DataDirectory(Path("data"))
        self.times = ThreadTimes(0, 0)
        self.prober = Prober(
            broker_id=1,
            applied=self.applied,
            clock=ClusterClock(self.clock, AgreedTime(settle_ms=0, jump_delay_ms=0)),
            probe_link=self._probe_link,
            leaders=lambda: self.leaders,
            probe_disk=lambda: let_pass(self.sync_ms),
            directory=self.directory,
            waiting_writers=lambda: self.writers,
            processor_times=lambda: self.times,
        )

    async def _probe_link(self, peer):
        self.probes += 1
        self.probed.add(peer.broker_id)
        round_trip_ms = self.round_trips_ms[peer.broker_id]
        await let_pass(round_trip_ms or 1)
        return round_trip_ms is not None

    async def report_after(self, duration_ms, *, writes=True):
        for _ in range(duration_ms // BEAT_MS):
            self.directory.written_bytes += 1_000 * writes
            await let_pass(BEAT_MS)
            report = self.prober.report()
        return report

    def change(self, how, broker):
        getattr(self.metadata, how)(broker)
        self.applied.publish(self.metadata.machine.image)


def on_machine(scenario, brokers=3, **attributes):
    async def run():
        machine = Machine(brokers)
        vars(machine).update(attributes)
        task = asyncio.create_task(machine.prober.run())
        await machine.report_after(3_000)
        try:
            return await scenario(machine)
        finally:
            task.cancel()

    return run_in_virtual_time(run())


def test_long_probes_weigh_more_than_short_ones():
    meter = DelayMeter()
    for began_ms, ended_ms in ((0, 10), (10, 100)):
        meter.begin(began_ms)
        meter.end(ended_ms)
    assert meter.take(100) == 82


def test_the_last_probe_stands_for_an_interval_without_one():
    meter = DelayMeter()
    meter.begin(0)
    meter.end(7)
    assert (meter.take(100), meter.take(200)) == (7, 7)


def probes_in_five_seconds(change):
    async def scenario(machine):
        machine.probes = 0
        change(machine)
        await machine.report_after(5_000)
        return machine.probes

    return on_machine(scenario)


def test_probes_are_rare_while_nothing_is_slow():
    assert probes_in_five_seconds(lambda machine: None) in {3, 4}


def test_probes_are_close_while_a_writer_waits():
    assert probes_in_five_seconds(lambda machine: machine.writers.add("a write")) >= 36


def test_probes_are_close_on_request():
    assert probes_in_five_seconds(lambda machine: machine.prober.keep_probing(closely=True)) >= 36


def test_heartbeats_in_quick_succession_carry_one_report():
    async def scenario(machine):
        before = machine.prober.latest
        await let_pass(25)
        return machine.prober.report().number - before.number

    assert on_machine(scenario) == 0


def test_a_full_disk_is_reported():
    async def scenario(machine):
        machine.directory.fail(DiskFullError("no space is left"))
        return await machine.report_after(BEAT_MS)

    assert on_machine(scenario).is_disk_full


def test_a_healthy_machine_reports_its_sync_and_no_link():
    report = on_machine(lambda machine: machine.report_after(BEAT_MS))
    assert (report.disk_ms, report.loop_ms, report.links_ms) == (2, 0, {})


def test_a_sync_that_hangs_counts_with_its_age():
    async def scenario(machine):
        machine.sync_ms = 60_000
        machine.writers.add("a write")
        return await machine.report_after(5_000)

    assert 4_500 <= on_machine(scenario).disk_ms <= 5_000


def test_a_link_is_compared_with_its_own_past():
    async def scenario(machine):
        machine.round_trips_ms[2] = 200
        return await machine.report_after(4_000)

    assert on_machine(scenario, round_trips_ms={2: 10, 3: 200}).links_ms == {2: 180}


def test_the_delay_of_a_broken_link_grows_although_each_probe_fails_at_once():
    async def scenario(machine):
        machine.round_trips_ms[3] = None
        machine.writers.add("a write")
        return await machine.report_after(5_000)

    assert on_machine(scenario).links_ms[3] >= 4_500


def test_the_time_that_a_peer_was_fenced_is_no_delay_of_its_link():
    async def scenario(machine):
        machine.round_trips_ms[3] = None
        await machine.report_after(BEAT_MS)
        machine.change("fence", 3)
        away = await machine.report_after(5_000)
        machine.round_trips_ms[3] = 1
        machine.change("unfence", 3)
        return away.links_ms, (await machine.report_after(BEAT_MS)).links_ms

    assert on_machine(scenario) == ({}, {})


def test_a_pause_of_the_process_is_reported_before_its_timer_rings():
    async def scenario(machine):
        machine.clock.ahead_ms += 2_000
        return machine.prober.report()

    assert on_machine(scenario).loop_ms >= 1_750


def test_an_idle_broker_stops_probing_and_resumes_with_the_next_write():
    async def scenario(machine):
        await machine.report_after(ACTIVE_MS + BEAT_MS, writes=False)
        machine.probes = 0
        await machine.report_after(60_000, writes=False)
        idle = machine.probes
        await machine.report_after(5 * BEAT_MS)
        return idle, machine.probes > 0

    assert on_machine(scenario) == (0, True)


def test_in_a_large_cluster_a_broker_probes_and_reports_only_a_sample():
    async def scenario(machine):
        await machine.report_after(3_000)
        machine.round_trips_ms = dict.fromkeys(machine.round_trips_ms, 200)
        machine.writers.add("a write")
        report = await machine.report_after(10_000)
        return len(machine.probed), len(report.links_ms)

    assert on_machine(scenario, brokers=60) == (SAMPLED_PEERS, SAMPLED_PEERS)


def test_a_link_to_a_leader_is_probed_and_stays_so_while_it_is_slow():
    async def scenario(machine):
        await machine.report_after(3_000)
        leader = max(machine.round_trips_ms.keys() - machine.probed)
        machine.leaders.add(leader)
        machine.writers.add("a write")
        await machine.report_after(6_000)
        machine.round_trips_ms[leader] = 200
        await machine.report_after(3_000)
        machine.leaders.clear()
        slow = await machine.report_after(5_000)
        machine.round_trips_ms[leader] = 1
        await machine.report_after(2_000)
        machine.probed.clear()
        await machine.report_after(3_000)
        return slow.links_ms == {leader: 198}, leader in machine.probed

    assert on_machine(scenario, brokers=60) == (True, False)


def is_busy(*, running, waiting):
    async def scenario(machine):
        machine.times = ThreadTimes(running * BEAT_MS / 1000, waiting * BEAT_MS / 1000)
        return await machine.report_after(BEAT_MS)

    return on_machine(scenario).is_busy


def test_a_broker_that_works_whenever_it_gets_a_processor_is_busy():
    assert is_busy(running=0.3, waiting=0.6)


def test_a_broker_that_hardly_gets_a_processor_is_not_busy():
    assert not is_busy(running=0.05, waiting=0.9)


def test_a_broker_that_is_stopped_most_of_the_time_is_not_busy():
    assert not is_busy(running=0.2, waiting=0)


def test_each_report_has_the_rates_of_its_own_interval():
    async def scenario(machine):
        chance, running_s, waiting_s = random.Random(1), 0, 0
        for _ in range(40):
            interval_ms, rate = chance.choice([250, 500, 2_000]), chance.randrange(9) * 1_000
            running, waiting = chance.choice([0.05, 0.15, 0.6]), chance.choice([0, 0.2, 0.4, 0.9])
            running_s += running * interval_ms / 1000
            waiting_s += waiting * interval_ms / 1000
            machine.times = ThreadTimes(running_s, waiting_s)
            machine.directory.written_bytes += rate * interval_ms // 1000
            await let_pass(interval_ms)
            report = machine.prober.report()

            assert report.written_bytes_per_second == rate
            assert report.is_busy == (running > 0.1 and running + waiting > 0.5)
            assert report.is_starved == (running < 0.1 and running + waiting > 0.5)

    on_machine(scenario)


def test_a_peer_on_another_host_is_not_compared_with_its_past():
    async def scenario(machine):
        image = machine.applied.image
        moved = replace(image.brokers[2], host="far-away")
        machine.applied.publish(replace(image, brokers={**image.brokers, 2: moved}))
        machine.round_trips_ms[2] = 200
        return await machine.report_after(5_000)

    assert on_machine(scenario).links_ms == {}


def test_a_probe_that_hangs_is_no_delay_once_its_peer_is_fenced():
    async def scenario(machine):
        machine.round_trips_ms[3] = 60_000
        await machine.report_after(4_000)
        machine.change("fence", 3)
        return await machine.report_after(BEAT_MS)

    assert on_machine(scenario).links_ms == {}
