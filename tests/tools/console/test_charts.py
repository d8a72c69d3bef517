"""Charts show up to an hour on labelled axes, from a history of bounded size."""

from itertools import count

from ottla.client import JobCounts
from ottla.common.metrics.history import HISTORY_MS, LAG_SERIES_MAX, TRAFFIC_INTERVAL_MS, History
from ottla.common.metrics.samples import GroupLagSample
from ottla.tools.console.charts import chart, rates
from ottla.tools.console.queues import history_of


def test_axes_have_round_labels_that_cover_the_data():
    drawn = chart({"in": [(HISTORY_MS, 0), (0, 70)]}, str)

    assert drawn.y_labels == ["80", "60", "40", "20", "0"]
    assert drawn.x_labels == ["-60 min", "-45 min", "-30 min", "-15 min", "now"]
    assert drawn.lines == {"in": "0.0,100.0 600.0,12.5"}


def test_chart_without_data_has_axes_and_no_line():
    assert chart({"in": rates([[]])}, str).lines == {"in": ""}


def test_rates_of_brokers_add_up_although_one_has_just_restarted():
    steady = [(25_000, 0), (15_000, 1_000), (5_000, 2_000), (0, 2_500)]
    restarted = [(10_000, 0), (0, 50)]

    assert rates([steady, restarted]) == [(20_000, 100), (10_000, 100), (0, 105)]


def test_history_keeps_one_hour():
    history = History(count(0, TRAFFIC_INTERVAL_MS).__next__)
    for _ in range(1_000):
        history.add_traffic(1, 2)

    assert history.traffic()[0].age_ms == HISTORY_MS + TRAFFIC_INTERVAL_MS


def test_history_sums_partitions_and_leaves_out_groups_beyond_its_bound():
    history, groups = History(), range(LAG_SERIES_MAX + 1)
    history.add_lags(GroupLagSample(str(g), "web", at, 3, 0) for g in groups for at in (0, 1))

    assert history.lags_of("0") == [(0, {"web": 6})]
    assert history.lags_of(str(LAG_SERIES_MAX)) == []


def test_history_omits_the_smallest_lag_first():
    history = History()
    history.add_lags(GroupLagSample(str(g), "web", 0, g, 0) for g in range(LAG_SERIES_MAX + 1))

    assert history.lags_of(str(LAG_SERIES_MAX))
    assert not history.lags_of("0")


def test_the_history_of_a_queue_has_zeros_for_idle_minutes_and_only_its_window():
    minutes = [
        JobCounts(start_ms=0, finished=7, failed=1),
        JobCounts(start_ms=100 * 60_000, finished=4, failed=0),
        JobCounts(start_ms=102 * 60_000, finished=0, failed=2),
    ]

    hour = history_of(minutes, 102 * 60_000 + 5, is_day=False)
    day = history_of(minutes, 102 * 60_000 + 5, is_day=True)

    assert hour.chart.lines["in"].split()[-3:] == ["580.0,0.0", "590.0,100.0", "600.0,100.0"]
    assert (hour.finished, hour.failed, day.finished, day.failed) == (4, 2, 11, 3)
    assert day.chart.x_labels[0] == "-24 h"
