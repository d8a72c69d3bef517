"""The broker that explains a lasting delay is demoted, and returns when it has been healthy."""

import random

import pytest

from ottla.controller.degradation import (
    BAD_REPORTS_MIN,
    PROBATION_FIRST_MS,
    RELAPSE_WITHIN_MS,
    REPORTS_KEPT,
    STALLS_WITHIN_MS,
    SUSPECT_MAX_MS,
    Degradation,
)
from ottla.controller.requests import SetDemotion
from ottla.model.delays import Delays
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from tests.client.call_count import CallCount
from tests.controller.metadata import Metadata

BEAT_MS = 500
STEADY_MS = BAD_REPORTS_MIN * BEAT_MS
SILENT = None


class Cluster:
    """Brokers 0 to ``size - 1``, and a judge whose decisions are carried out."""

    def __init__(self, size=3, racks="", now_ms=0):
        self.metadata, self.size = Metadata(), size
        for broker in range(size):
            self.metadata.start(broker, incarnation=broker + 1, rack=racks[broker : broker + 1])
        self.judge, self.now_ms = Degradation(), now_ms
        self.changes = []
        self.reports({}, 5_000)

    def reports(self, delays, for_ms=STEADY_MS):
        """Let brokers report these ``delays``, and the others none; return who is demoted."""
        for _ in range(for_ms // BEAT_MS):
            self.now_ms += BEAT_MS
            reported = {each: delays.get(each, {}) for each in range(self.size)}
            reports = {
                each: replace(Delays(number=self.now_ms, disk_ms=2, loop_ms=1), **fields)
                for each, fields in reported.items()
                if fields is not SILENT
            }
            if change := self.judge.step(self.image, reports, now_ms=self.now_ms):
                self.changes.append(change)
                self.metadata.submit(change)
        return self.demoted

    @property
    def image(self):
        return self.metadata.machine.image

    @property
    def demoted(self):
        return {key for key, each in self.image.brokers.items() if each.demotion}

    def demotion(self, broker):
        return self.metadata.broker(broker).demotion


def links(delay_ms, *pairs, **fields):
    """Return the reports of both ends of slow links."""
    delays = {}
    for one, other in pairs:
        for broker, peer in ((one, other), (other, one)):
            delays.setdefault(broker, {"links_ms": {}, **fields})["links_ms"][peer] = delay_ms
    return delays


SLOW_DISK = {2: {"disk_ms": 210}}
PAUSED = {0: {"links_ms": {2: 1_500}}, 1: {"links_ms": {2: 1_500}}, 2: SILENT}
RESUMED = {2: {"loop_ms": 2_000, "disk_ms": 2_000, "links_ms": {0: 2_000, 1: 2_000}}}


@pytest.mark.parametrize(
    ("delays", "cause", "reason"),
    [
        (SLOW_DISK, DemotionCause.DISK, "broker 2's disk takes 210 ms per sync, the others' 2 ms"),
        (links(200, (0, 2), (1, 2)), DemotionCause.LINK, "broker 2's link to broker"),
        (
            links(400, (0, 2), (1, 2)) | {2: {"loop_ms": 300, "disk_ms": 400}},
            DemotionCause.PROCESSOR,
            "waits for a processor for 300 ms",
        ),
    ],
)
def test_a_degraded_broker_is_demoted_with_its_cause(delays, cause, reason):
    cluster = Cluster()
    assert cluster.reports(delays) == {2}
    assert cluster.demotion(2).cause is cause
    assert reason in cluster.demotion(2).reason


def hiccup(cluster, delays, every_ms, **others):
    """Let broker 2 report these ``delays`` in turn, and then none until ``every_ms`` is over."""
    usual = {0: others, 1: others}
    for each in delays:
        cluster.reports(usual | {2: each}, BEAT_MS)
    return cluster.reports(usual, every_ms - len(delays) * BEAT_MS)


DISK_HICCUP = [{"disk_ms": 250}, {"disk_ms": 600}]


@pytest.mark.parametrize(
    ("delays", "every_ms", "times", "cause"),
    [
        (DISK_HICCUP, 3_000, 3, DemotionCause.DISK),
        ([{"disk_ms": 400}, {"disk_ms": 900}], 6_000, 3, DemotionCause.DISK),
        ([{"loop_ms": 300}], 2_000, 5, DemotionCause.PROCESSOR),
        ([{"links_ms": {0: 600, 1: 600}}], 4_000, 3, DemotionCause.LINK),
    ],
)
def test_short_delays_that_keep_recurring_demote(delays, every_ms, times, cause):
    cluster = Cluster()
    demoted = [hiccup(cluster, delays, every_ms) for _ in range(times)]
    assert demoted == [set()] * (times - 1) + [{2}]
    assert cluster.demotion(2).cause is cause
    assert "which delayed commits for 1" in cluster.demotion(2).reason


def test_a_broker_stays_demoted_while_its_short_delays_recur():
    cluster = Cluster()
    for _ in range(20):
        hiccup(cluster, [{"disk_ms": 600}], 6_000)
    assert len(cluster.changes) == 1


@pytest.mark.parametrize(
    ("delays", "every_ms"),
    [
        (DISK_HICCUP, 20_000),
        ([{"disk_ms": 60}], 2_000),
        ([{"loop_ms": 600, "is_busy": True}], 2_000),
        ([{"disk_ms": 600, "written_bytes_per_second": 50 * MIB}], 2_000),
    ],
    ids=["rare", "tiny", "busy", "writing much"],
)
def test_other_short_delays_demote_nobody(delays, every_ms):
    cluster = Cluster()
    for _ in range(10):
        hiccup(cluster, delays, every_ms)
    assert cluster.changes == []


@pytest.mark.extended
@pytest.mark.parametrize("chance_of_delay", [0.01, 0.03, 0.1])
def test_disks_that_all_have_short_delays_at_random_demote_nobody(chance_of_delay):
    cluster, chance = Cluster(), random.Random(1)
    for _ in range(2_400):
        slow = [each for each in range(3) if chance.random() < chance_of_delay]
        cluster.reports({each: {"disk_ms": 300} for each in slow}, BEAT_MS)
    assert cluster.changes == []


def test_a_broker_that_an_old_controller_demoted_for_its_clock_is_reinstated():
    cluster = Cluster()
    demotion = Demotion(cause=DemotionCause.CLOCK, reason="", probation_ms=PROBATION_FIRST_MS)
    cluster.metadata.submit(SetDemotion(broker_id=2, demotion=demotion, is_automatic=True))
    assert cluster.demoted == {2}
    assert cluster.reports({2: {"clock_ahead_ms": 90_000}}, PROBATION_FIRST_MS) == set()


def test_nobody_is_demoted_before_the_delay_is_steady():
    assert Cluster().reports(SLOW_DISK, STEADY_MS - BEAT_MS) == set()


def test_a_report_that_is_passed_on_again_counts_once():
    assert Cluster().reports({2: {"disk_ms": 210, "number": 7}}, SUSPECT_MAX_MS) == set()


def test_one_end_of_a_broken_link_is_demoted_and_not_the_controller():
    cluster = Cluster()
    controller = cluster.image.controller_id
    other = (controller - 1) % 3
    assert cluster.reports(links(3_000, (controller, other)), 60_000) == {other}


def test_the_broker_that_loses_packets_is_demoted_although_its_peer_reports_more_often():
    cluster = Cluster()
    for turn, peer in enumerate([1, *[2] * 10]):
        delays = links(200, (0, peer))
        delays[0]["number"] = turn // 2
        cluster.reports(delays, BEAT_MS)
    assert cluster.demoted == {0}


def test_the_broker_that_loses_packets_is_demoted_although_its_links_fail_in_turns():
    cluster = Cluster()
    for turn in range(BAD_REPORTS_MIN):
        cluster.reports(links(200, (0, 1 + turn % 2)), BEAT_MS)
    assert cluster.demoted == {0}


def starved(*loops_ms, **more):
    return {n: {"is_starved": True, "loop_ms": ms, **more} for n, ms in enumerate(loops_ms)}


def test_the_only_starved_broker_is_demoted():
    assert Cluster().reports(starved(200)) == {0}


def test_a_slow_disk_is_demoted_among_starved_brokers():
    reports = starved(20, 20, 20)
    reports[2]["disk_ms"] = 900
    assert Cluster().reports(reports) == {2}


def test_a_slow_disk_is_demoted_while_another_broker_is_down():
    cluster = Cluster()
    cluster.metadata.fence(0)
    assert cluster.reports(SLOW_DISK | {0: SILENT}) == {2}


@pytest.mark.parametrize(
    "delays",
    [
        {2: {"disk_ms": 30}},
        {each: {"disk_ms": 200} for each in range(3)},
        {0: {"disk_ms": 200}, 1: {"disk_ms": 200}},
        {1: {"disk_ms": 60}, 2: {"disk_ms": 200}},
        links(200, (0, 1), (0, 2), (1, 2)),
        links(500, (0, 2), (1, 2)) | {2: {"loop_ms": 100, "disk_ms": 150, "is_busy": True}},
        {0: {"loop_ms": 200, "is_busy": True}, 2: {"loop_ms": 100}},
        starved(200, 20, 20),
        starved(20, 20, 20, links_ms={0: 1_600}),
        starved(200, 20),
        {2: {"disk_ms": 200, "written_bytes_per_second": 50 * MIB}},
        {2: {"clock_ahead_ms": -3_600_000}},
    ],
    ids=[
        "below the floor",
        "all disks",
        "most disks",
        "not much slower",
        "all links",
        "busy",
        "beside a busy one",
        "all starved, one with more work",
        "all starved, one with late probes",
        "most starved",
        "writes much more",
        "a wrong clock",
    ],
)
def test_load_and_a_slow_cluster_demote_nobody(delays):
    assert Cluster().reports(delays, 60_000) == set()


def test_a_slow_disk_is_demoted_under_a_load_that_all_share():
    load = {"is_busy": True, "loop_ms": 5, "written_bytes_per_second": 50 * MIB}
    assert Cluster().reports({0: load, 1: load, 2: load | {"disk_ms": 210}}) == {2}


def pause(cluster, *, is_fenced):
    cluster.reports(PAUSED, 2_500)
    if is_fenced:
        cluster.metadata.fence(2)
        cluster.reports({2: SILENT}, 2_000)
    cluster.reports({}, BEAT_MS)
    cluster.reports(RESUMED, BEAT_MS)
    cluster.metadata.unfence(2)


@pytest.mark.parametrize("is_fenced", [False, True])
def test_a_single_pause_demotes_nobody(is_fenced):
    cluster = Cluster()
    pause(cluster, is_fenced=is_fenced)
    cluster.reports({}, 60_000)
    assert cluster.changes == []


@pytest.mark.parametrize("is_fenced", [False, True])
def test_a_second_pause_demotes_at_once(is_fenced):
    cluster = Cluster()
    pause(cluster, is_fenced=is_fenced)
    cluster.reports({}, 7_000)
    assert cluster.reports(PAUSED, BEAT_MS) == {2}
    assert cluster.demotion(2).cause is DemotionCause.PROCESSOR


def test_pauses_that_are_far_apart_demote_nobody():
    cluster = Cluster()
    pause(cluster, is_fenced=True)
    cluster.reports({}, STALLS_WITHIN_MS + BEAT_MS)
    assert cluster.reports(PAUSED, BEAT_MS) == set()


def test_a_broker_that_is_fenced_twice_is_demoted_without_reports_in_between():
    cluster = Cluster()
    cluster.metadata.fence(2)
    cluster.reports({2: SILENT})
    cluster.metadata.unfence(2)
    once = cluster.reports(PAUSED)
    cluster.metadata.fence(2)
    assert (once, cluster.reports({2: SILENT}, BEAT_MS)) == (set(), {2})


def test_a_busy_broker_that_is_fenced_twice_is_not_demoted():
    cluster = Cluster()
    for _ in range(2):
        cluster.reports({2: {"is_busy": True}})
        cluster.metadata.fence(2)
        cluster.reports({2: SILENT})
        cluster.metadata.unfence(2)
    assert cluster.changes == []


def test_restarts_are_no_stalls():
    cluster = Cluster()
    for incarnation in (7, 8, 9):
        cluster.metadata.fence(2)
        cluster.reports({2: SILENT})
        cluster.metadata.register(2, incarnation=incarnation)
        cluster.reports({})
        cluster.metadata.unfence(2)
        cluster.reports({})
    assert cluster.changes == []


def test_two_of_five_brokers_are_demoted_together():
    assert Cluster(5).reports({1: {"disk_ms": 200}, 3: {"disk_ms": 300}}, 10_000) == {1, 3}


def test_no_more_than_a_minority_is_demoted():
    cluster = Cluster()
    cluster.reports(SLOW_DISK)
    assert cluster.reports({2: {"disk_ms": 2_000}, 1: {"disk_ms": 200}}, 10_000) == {2}


def test_the_brokers_of_one_rack_are_demoted_but_none_of_a_second():
    cluster = Cluster(6, racks="aabbcc")
    rack = links(800, *((one, other) for one in (4, 5) for other in range(4)))
    cluster.reports(rack, 10_000)
    assert cluster.reports(rack | {0: {"disk_ms": 200}}, 10_000) == {4, 5}


def test_a_broker_returns_after_its_probation():
    cluster = Cluster()
    cluster.reports(SLOW_DISK, 60_000)
    assert cluster.reports({}, PROBATION_FIRST_MS - BEAT_MS) == {2}
    assert cluster.reports({}, BEAT_MS) == set()


def test_a_broker_that_is_still_twice_as_slow_stays_demoted():
    cluster = Cluster()
    cluster.reports(SLOW_DISK)
    assert cluster.reports({0: {"disk_ms": 20}, 2: {"disk_ms": 60}}, 60_000) == {2}


def test_a_fenced_broker_does_not_return():
    cluster = Cluster()
    cluster.reports(SLOW_DISK)
    cluster.metadata.fence(2)
    assert cluster.reports({2: SILENT}, 60_000) == {2}


@pytest.mark.extended
@pytest.mark.parametrize(("healthy_ms", "factor"), [(60_000, 2), (RELAPSE_WITHIN_MS + 60_000, 1)])
def test_the_probation_doubles_after_a_relapse(healthy_ms, factor):
    cluster = Cluster()
    cluster.reports(SLOW_DISK)
    cluster.reports({}, healthy_ms)
    cluster.reports(SLOW_DISK)
    assert cluster.demotion(2).probation_ms == factor * PROBATION_FIRST_MS


def test_an_operators_demotion_does_not_end_by_itself():
    cluster = Cluster()
    cluster.metadata.demote(2, DemotionCause.OPERATOR)
    cluster.reports({}, 60_000)
    assert cluster.changes == []


FULL = {"is_disk_full": True}


@pytest.mark.parametrize(
    ("report", "reason"),
    [(FULL, "broker 2's disk filled up"), ({"has_disk_failed": True}, "broker 2's disk failed")],
)
def test_a_broker_that_cannot_write_is_demoted_for_its_disk(report, reason):
    cluster = Cluster()
    cluster.reports({2: report})
    assert (cluster.demotion(2).cause, cluster.demotion(2).reason) == (DemotionCause.DISK, reason)


def test_nobody_is_demoted_if_most_disks_are_full():
    assert Cluster().reports({1: FULL, 2: FULL}) == set()


def test_a_disk_that_keeps_filling_up_has_a_longer_probation_each_time():
    cluster, probations_ms = Cluster(), []
    for _ in range(3):
        cluster.reports({2: FULL})
        probations_ms.append(cluster.demotion(2).probation_ms)
        cluster.reports({}, probations_ms[-1] + BEAT_MS)
    assert probations_ms == [PROBATION_FIRST_MS * each for each in (1, 2, 4)]


def test_a_suspect_that_falls_silent_is_demoted_for_what_it_reported_last():
    cluster = Cluster()
    assert cluster.reports(SLOW_DISK, STEADY_MS - 2 * BEAT_MS) == set()
    cluster.reports({2: SILENT}, BEAT_MS)
    assert "disk takes 210 ms" in cluster.demotion(2).reason


def test_a_suspect_that_keeps_its_session_without_reports_is_demoted():
    assert Cluster().reports(PAUSED, SUSPECT_MAX_MS + BEAT_MS) == {2}


# --- Generated faults ---

FAULTS = (
    {"disk_ms": 210},
    {"disk_ms": 1_500},
    {"loop_ms": 300},
    {"loop_ms": 2_000},
    FULL,
)


def generated_cluster(chance, size=3):
    """Its monotonic clock begins anywhere."""
    return Cluster(size, now_ms=chance.randrange(10**9))


@pytest.mark.parametrize("seed", range(6))
def test_only_faulty_brokers_are_demoted_never_a_majority_and_all_return(seed):
    chance, size = random.Random(seed), 3 + seed % 3
    cluster, faulty = generated_cluster(chance, size), chance.sample(range(size), 2)

    for _ in range(20):
        delays = {each: chance.choice(FAULTS) for each in faulty if chance.random() < 0.4}
        demoted = cluster.reports(delays, chance.choice([1, 2, 8]) * BEAT_MS)
        assert demoted <= set(faulty)
        assert 2 * len(demoted) < size
    probations_ms = [cluster.demotion(each).probation_ms for each in demoted]

    assert cluster.reports({}, max(probations_ms, default=0) + STEADY_MS) == set()
    assert {each.is_automatic for each in cluster.changes} == {True}


@pytest.mark.parametrize(
    ("reports_between", "is_demoted"),
    [(0, False), (2, False), (3, True), (119, True), (120, False)],
)
@pytest.mark.parametrize(
    ("stall", "cause"),
    [({"disk_ms": 1_002}, DemotionCause.DISK), ({"loop_ms": 1_000}, DemotionCause.PROCESSOR)],
)
def test_two_separate_stalls_within_a_minute_demote(reports_between, is_demoted, stall, cause):
    cluster = generated_cluster(random.Random(reports_between))
    cluster.reports({2: stall}, BEAT_MS)
    cluster.reports({}, reports_between * BEAT_MS)
    cluster.reports({2: stall}, BEAT_MS)

    assert [each.demotion.cause for each in cluster.changes] == [cause] * is_demoted


@pytest.mark.parametrize("seed", range(12))
def test_probation_begins_again_with_a_stall_or_a_second_bad_report(seed):
    chance = random.Random(seed)
    cluster = generated_cluster(chance)
    cluster.reports(SLOW_DISK)
    healthy_ms, is_bad = 0, [True] * BAD_REPORTS_MIN

    while healthy_ms < PROBATION_FIRST_MS:
        assert cluster.demoted == {2}
        (disk_ms,) = chance.choices([2, 210, 1_500], weights=[40, 3, 1])
        cluster.reports({2: {"disk_ms": disk_ms}}, BEAT_MS)
        is_bad.append(disk_ms > 2)
        relapses = disk_ms > 1_000 or (is_bad[-1] and sum(is_bad[-REPORTS_KEPT:]) > 1)
        healthy_ms = 0 if relapses else healthy_ms + BEAT_MS

    assert cluster.demoted == set()


@pytest.mark.parametrize(("slow_share", "demoted_share"), [(0, 0), (1 / 3, 0), (1, 0), (1, 1 / 3)])
def test_the_work_of_a_judgement_grows_in_proportion_to_the_brokers(slow_share, demoted_share):
    def calls_among(size):
        cluster = Cluster(size)
        for each in range(int(size * demoted_share)):
            cluster.metadata.submit(
                SetDemotion(broker_id=each, demotion=Demotion(cause=DemotionCause.DISK, reason=""))
            )
        reports = {each: Delays(number=1) for each in range(size)} | {
            each: Delays(number=1, disk_ms=200, links_ms={(each + 1) % size: 200})
            for each in range(int(size * slow_share))
        }
        with CallCount("ottla/") as calls:
            cluster.judge.step(cluster.image, reports, now_ms=cluster.now_ms)
        return calls.total

    assert calls_among(48) <= 4.4 * calls_among(12)


def test_a_third_of_many_brokers_that_are_slow_together_are_all_demoted():
    slow = {each: {"disk_ms": 200} for each in range(8)}
    assert Cluster(24).reports(slow, for_ms=3 * STEADY_MS) == set(slow)
