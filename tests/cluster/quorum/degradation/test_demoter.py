"""The controller carries out the judge's decisions, and resigns if it is the degraded one."""

import asyncio

import pytest

from ottla.cluster.quorum.controller.broker_sessions import SessionAnswer
from ottla.cluster.quorum.controller.summary import Summary
from ottla.cluster.quorum.degradation.demoter import RESIGN_INTERVAL_MS, Demoter
from ottla.controller.agreement import BrokerView
from ottla.controller.degradation import Degradation
from ottla.model.delays import Delays
from simulation.loop import let_pass, now_ms
from tests.cluster.quorum.controller.controllers import with_cluster

BEAT_MS = 500


def view_of(broker, delays):
    return BrokerView(broker, clock_ms=0, is_confirmed=True, settings={}, delays=delays)


class CountingProber:
    def __init__(self):
        self.wakings = 0

    def report(self):
        return Delays()

    def keep_probing(self, *, closely=False):
        self.wakings += closely


class Judging:
    """The demoter of one broker of a started cluster, whose resignations have no effect."""

    def __init__(self, cluster, broker=0, linked_voters=(1, 2)):
        self.node, self.prober = cluster[broker], CountingProber()
        self.is_enabled, self.resignations = True, []
        self.demoter = Demoter(
            Degradation(),
            self.prober,
            broker_id=broker,
            controller=self.node.driver,
            applied=self.node.metadata,
            clock=self.node.clock,
            is_enabled=lambda: self.is_enabled,
            linked_voters=lambda: linked_voters,
            resign=lambda: self.resignations.append(now_ms()),
        )
        self.node.tasks.append(asyncio.create_task(self.demoter.run()))

    async def hears(self, slow_disk, for_ms=4_000):
        """Return the demoted brokers after so many reports."""
        for _ in range(for_ms // BEAT_MS):
            views = [
                view_of(n, Delays(number=now_ms(), disk_ms=200 * (n == slow_disk)))
                for n in range(3)
            ]
            self.demoter.answered(SessionAnswer(1, 0, fenced=False, views=tuple(views)))
            await let_pass(BEAT_MS)
        return [key for key, each in self.node.image.brokers.items() if each.demotion]


def judging(scenario, **options):
    async def run(cluster):
        await cluster.start(leader=0)
        return await scenario(Judging(cluster, **options))

    return with_cluster(run, cluster_id="")  # A new cluster has the latest metadata level.


def test_the_controller_demotes_a_slow_broker():
    assert judging(lambda judge: judge.hears(slow_disk=2)) == [2]


def test_another_broker_only_judges():
    assert judging(lambda judge: judge.hears(slow_disk=2), broker=1) == []


def test_a_degraded_controller_resigns_only_once_in_an_interval():
    async def scenario(judge):
        await judge.hears(slow_disk=0, for_ms=RESIGN_INTERVAL_MS + 5_000)
        return judge.resignations

    first, second = judging(scenario)
    assert second - first >= RESIGN_INTERVAL_MS


def test_a_degraded_controller_without_a_successor_demotes_itself_and_stays():
    async def scenario(judge):
        return await judge.hears(slow_disk=0), judge.resignations

    assert judging(scenario, linked_voters=()) == ([0], [])


def test_turning_the_setting_off_ends_demotions_and_reports():
    async def scenario(judge):
        await judge.hears(slow_disk=2)
        judge.is_enabled = False
        return await judge.hears(slow_disk=2), judge.demoter.report()

    assert judging(scenario) == ([], None)


def test_an_idle_broker_probes_once_another_reports_a_delay():
    async def scenario(judge):
        await judge.hears(slow_disk=None)
        healthy = judge.prober.wakings
        await judge.hears(slow_disk=2, for_ms=BEAT_MS)
        return healthy, judge.prober.wakings

    assert judging(scenario) == (0, 1)


@pytest.mark.parametrize("is_any_slow", [False, True])
def test_an_observer_probes_closely_if_its_summary_says_that_a_broker_is_slow(is_any_slow):
    async def scenario(judge):
        summary = Summary((), (), is_any_slow)
        judge.demoter.answered(SessionAnswer(1, 0, fenced=False, summary=summary))
        return judge.prober.wakings

    assert judging(scenario, broker=1) == is_any_slow


def test_a_healthy_controller_does_not_resign_for_another_broker():
    async def scenario(judge):
        await judge.hears(slow_disk=2)
        return judge.resignations

    assert judging(scenario) == []


def test_a_broker_that_measures_nothing_is_judged_as_silent():
    async def scenario(judge):
        views = (view_of(0, Delays(number=1)), view_of(1, None))
        judge.demoter.answered(SessionAnswer(1, 0, fenced=False, views=views))
        return await judge.hears(slow_disk=None, for_ms=BEAT_MS)

    assert judging(scenario) == []
