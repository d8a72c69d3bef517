"""Operators see the delays that last, not those of one pause or of the past."""

import random

from ottla.cluster.quorum.degradation.recent_delays import REPORTS_MIN, WINDOW_MS, RecentDelays
from ottla.model.delays import Delays
from ottla.model.replacing import replace

SOUND = Delays(disk_ms=2)
SLOW = Delays(disk_ms=210, loop_ms=40, links_ms={1: 90}, is_busy=True)


def after(*reports, waiting_ms=0):
    now_ms = 0
    recent = RecentDelays(lambda: now_ms)
    assert list(map(recent.keep, reports)) == list(reports)
    now_ms += waiting_ms
    return recent.medians()


def test_single_pause_is_not_shown():
    assert after(*[SOUND] * REPORTS_MIN, SLOW) == SOUND


def test_lasting_delays_are_shown():
    assert after(*[SLOW] * REPORTS_MIN, SOUND) == SLOW


def test_too_few_reports_show_nothing():
    assert after(*[SLOW] * (REPORTS_MIN - 1), None) is None


def test_reports_expire_when_measuring_stops():
    assert after(*[SLOW] * REPORTS_MIN, waiting_ms=WINDOW_MS + 1) is None


def test_delays_are_medians_and_lasting_faults_are_those_of_the_last_report():
    chance = random.Random(1)
    for _ in range(30):
        reports = [
            Delays(
                number=number,
                disk_ms=chance.randrange(99),
                loop_ms=chance.randrange(99),
                written_bytes_per_second=chance.randrange(99),
                is_busy=chance.random() < 0.5,
                is_starved=chance.random() < 0.5,
                clock_ahead_ms=chance.randrange(99),
                is_disk_full=chance.random() < 0.5,
                has_disk_failed=chance.random() < 0.5,
            )
            for number in range(chance.choice([REPORTS_MIN, 7, 9]))
        ]
        medians = {
            name: sorted(getattr(each, name) for each in reports)[len(reports) // 2]
            for name in ("disk_ms", "loop_ms", "written_bytes_per_second", "is_busy", "is_starved")
        }

        assert after(*reports) == replace(reports[-1], **medians)
