"""A group's lag grows or falls, as far as somebody has watched it."""

from __future__ import annotations

from ottla.console.lag_trends import PAUSE_MAX_MS, LagTrends
from ottla.model.ids import TopicPartition

WEB = TopicPartition("web", 0)


def test_lag_that_falls_has_a_negative_growth() -> None:
    trends = LagTrends()
    trends.add("g", 0, {WEB: 100})
    trends.add("g", 2_000, {WEB: 40})

    assert trends.growth("g") == {WEB: -30}


def test_growth_is_not_known_after_a_pause() -> None:
    trends = LagTrends()
    trends.add("g", 0, {WEB: 100})
    trends.add("g", PAUSE_MAX_MS + 1, {WEB: 40})

    assert trends.growth("g") == {}
