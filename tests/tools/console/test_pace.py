"""A page that is left open takes less than a hundredth of a core, and does not stand still."""

import pytest

from ottla.tools.console.lag_trends import PAUSE_MAX_MS
from ottla.tools.console.pace import page_pause_ms, topics_pause_ms


@pytest.mark.parametrize(("page_s", "topics_s"), [(0.001, 0.001), (0.02, 0.05), (0.1, 1.5)])
def test_page_checks_and_list_of_topics_take_less_than_one_per_cent(page_s, topics_s):
    assert 1000 * (page_s / page_pause_ms(page_s) + 2 * topics_s / topics_pause_ms(topics_s)) < 0.01


def test_slowest_page_comes_again_before_its_trends_are_forgotten():
    assert page_pause_ms(60) < PAUSE_MAX_MS
