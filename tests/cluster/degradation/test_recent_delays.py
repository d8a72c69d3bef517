"""Operators see the delays that last, not those of one pause or of the past."""

from ottla.cluster.degradation.recent_delays import REPORTS_MIN, WINDOW_MS, RecentDelays
from ottla.model.delays import Delays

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
