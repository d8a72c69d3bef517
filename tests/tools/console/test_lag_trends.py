"""A group's lag grows or falls, as far as somebody has watched it."""

import pytest

from ottla.client.admin.groups import GroupDescription
from ottla.client.admin.lags import GroupLag, PartitionLag
from ottla.model.ids import TopicPartition
from ottla.tools.console.lag_trends import PAUSE_MAX_MS, LagTrends
from tests.tools.health.test_checks import member

WEB = TopicPartition("web", 0)


def growth(first, second, *, after_ms=2_000, members=1, protocol_type="consumer"):
    """Return the growth between two committed offsets in a log of 100 records."""
    present = [member(each) for each in range(members)]
    group = GroupDescription(
        group_id="g",
        type="classic",
        state="Stable",
        protocol_type=protocol_type,
        assignor="",
        epoch=1,
        coordinator_id=0,
        members=present,
    )
    trends = LagTrends()
    for at_ms, offset in ((0, first), (after_ms, second)):
        trends.add(
            GroupLag(group, [PartitionLag(WEB, offset, None, range(100), 100 - offset)]), at_ms
        )
    return trends.growth("g")


def test_lag_that_falls_has_a_negative_growth() -> None:
    assert growth(0, 60) == {WEB: -30}


def test_consumer_without_membership_has_a_trend() -> None:
    assert growth(0, 60, members=0, protocol_type="") == {WEB: -30}


def test_growth_is_not_known_after_a_pause() -> None:
    assert growth(0, 60, after_ms=PAUSE_MAX_MS + 1) == {}


@pytest.mark.parametrize(("first", "second", "members"), [(0, 60, 0), (60, 0, 0), (60, 0, 1)])
def test_reset_is_no_trend(first, second, members) -> None:
    assert growth(first, second, members=members) == {}
