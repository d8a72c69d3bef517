"""Windows and joins leave out no record unseen, and wait for what they need."""

import pytest

from ottla.client.blocking import Producer
from ottla.common.record.captured_tables import TABLES_TOPIC

pytestmark = [
    pytest.mark.streams,
    pytest.mark.slow,
    pytest.mark.timeout(180),
    pytest.mark.ottla(settings={"num.partitions": "2", "group.initial.rebalance.delay.ms": "0"}),
]
quixstreams = pytest.importorskip("quixstreams")

from tests.streams.sites import OLD_MS, run_beside, soon  # noqa: E402


def bounds(results):
    return sorted((it["start"] - OLD_MS, it["end"] - OLD_MS, it["value"]) for it in results)


def test_a_late_record_goes_to_a_topic_and_is_counted_and_no_result_repeats(site):
    site.send("views", ("a", {"n": 1}, 100))
    app = site.application()
    views, results = app.dataframe(app.topic("views")), []
    windows = {
        "tumbling_window_1000_count": views.tumbling_window(1000),
        "hopping_window_1000_500_count": views.hopping_window(1000, 500),
        "sliding_window_1000_count": views.sliding_window(1000),
        "session_window_1000_count": views.session_window(1000),
    }
    for window in windows.values():
        window.count().final().update(results.append)

    def steps():
        soon(lambda: len(results) == 5)
        site.send("views", ("a", {"n": 2}, 50))
        soon(lambda: all(site.counted("late", name) == 1 for name in windows))

    run_beside(app, steps)
    assert site.set_aside("late") == [{"n": 2}] * 4
    assert [result["value"] for result in results] == [1] * 5


def test_a_late_record_counts_in_those_of_its_windows_that_are_open(site):
    def run():
        app = site.application()
        views = app.dataframe(app.topic("views"))
        views.hopping_window(1000, 500).count().current()
        # The run lasts until these have closed, and with them the others.
        views.filter(lambda view: not view).tumbling_window(100).count().final().filter(
            lambda _: False
        )
        return bounds(app.run(timeout=3))

    site.send("views", ("a", {}, 100), ("a", {}, 1100))
    run()
    site.send("views", ("a", {"n": 2}, 700))
    assert run() == [(500, 1500, 2)]
    assert site.set_aside("late") == [{"n": 2}]


def test_windows_that_quix_streams_left_open_are_continued(site):
    def run(app, **until):
        views = app.dataframe(app.topic("views"))
        views.group_by("url").tumbling_window(1000).count().final()
        return bounds(app.run(**until))

    site.send("views", ("a", {"url": "/"}, 100), ("a", {"url": "/"}, 1100))
    settings = {"consumer_group": site.group, "auto_offset_reset": "earliest"}
    plain = quixstreams.Application(site.broker.kafka, state_dir=site.state / "old", **settings)
    assert run(plain, count=1) == [(0, 1000, 1)]
    site.send("views", ("b", {"url": "/"}, 200), ("b", {"url": "/"}, 1200))
    assert run(site.application(), timeout=3) == [(1000, 2000, 2)]


def test_an_unreadable_last_record_that_is_skipped_keeps_no_window_open(site):
    site.send("views", ("a", {}, 100), ("a", b"not JSON", 200))
    app = site.application(on_consumer_error=lambda *_: True)
    app.dataframe(app.topic("views")).tumbling_window(1000).count().final()
    assert bounds(app.run(count=1)) == [(0, 1000, 1)]


def test_windows_close_in_an_application_that_skips_the_backlog(site):
    site.send("views", *[(f"user-{number}", {}, 100) for number in range(10)])
    app, results = site.application(auto_offset_reset="latest"), []
    app.dataframe(app.topic("views")).tumbling_window(1000).count().final().update(results.append)

    def steps():
        soon(lambda: site.send("views", ("a", {}, None)) or results)

    run_beside(app, steps)
    assert results[0]["start"] > OLD_MS


def describe(site, *, has_all_rows):
    table = {"connector": "shop", "schema": "public", "table": "customers", "columns": []}
    table |= {"key": ["id"], "version": 1, "current_from": {}, "is_copying": not has_all_rows}
    key = b'{"topic":"customers"}'
    site.send(TABLES_TOPIC, (key, table | {"has_all_rows": has_all_rows}, None))


def test_events_wait_for_the_first_snapshot_of_their_table(site, caplog):
    site.create(clicks=3, customers=2, **{TABLES_TOPIC: 1})
    describe(site, has_all_rows=False)
    site.send("customers", (b'{"id":1}', {"id": 1, "country": "FR"}, None))
    site.send("clicks", *[(None, {"id": 10 * n, "customer": n}, n) for n in (1, 2, 3)])
    app, results = site.application(), []
    customers = app.dataframe(app.topic("customers"))
    app.dataframe(app.topic("clicks")).join_table(customers, "customer").update(results.append)

    def steps():
        soon(lambda: "the first snapshot of customers is missing or incomplete" in caplog.text)
        site.send("customers", (b'{"id":2}', {"id": 2, "country": "DE"}, None))
        describe(site, has_all_rows=True)
        soon(lambda: len(results) == 2 and site.counted("unmatched", "join-customers") == 1)

    run_beside(app, steps)
    assert sorted((each["id"], each["country"]) for each in results) == [(10, "FR"), (20, "DE")]
    assert site.set_aside("unmatched") == [{"id": 30, "customer": 3}]


def test_a_left_join_by_a_composite_key_keeps_and_counts_events_without_a_row(site):
    site.send("stock", (b'{"shop":1,"item":2}', {"left": 5}, None))
    site.send("sales", (None, {"item": 2, "shop": 1}, 0), (None, {"item": 1, "shop": 2}, 0))
    app = site.application()
    stock = app.dataframe(app.topic("stock"))
    app.dataframe(app.topic("sales")).join_table(stock, ["item", "shop"], how="left")
    assert {each["item"]: each.get("left") for each in app.run(timeout=3)} == {2: 5, 1: None}
    assert site.counted("unmatched", "join-stock") == 1


def test_join_asof_sets_aside_what_it_cannot_match(site, caplog):
    site.send("customers", (b'{"id":7}', {"country": "FR"}, 0))
    site.send("clicks", ("7", {"page": "/"}, 1))
    app = site.application()
    app.dataframe(app.topic("clicks")).join_asof(app.dataframe(app.topic("customers")))
    assert app.run(timeout=5) == []
    assert site.set_aside("unmatched") == [{"page": "/"}]
    assert "for a captured table, use join_table" in caplog.text


def test_join_table_rejects_the_name_of_a_topic(site):
    site.create(clicks=1)
    app = site.application()
    with pytest.raises(TypeError, match="must be a dataframe, not 'customers'"):
        app.dataframe(app.topic("clicks")).join_table("customers")


def test_join_asof_of_different_partition_counts_recommends_join_table(site):
    site.create(clicks=3, customers=2)
    app = site.application()
    with pytest.raises(Exception, match=r"clicks has 3.*customers has 2.*join_table"):
        app.dataframe(app.topic("clicks")).join_asof(app.dataframe(app.topic("customers")))


@pytest.mark.parametrize("join", ["asof", "interval"])
def test_joins_after_group_by_do_not_depend_on_the_order_of_reading(site, join):
    times = range(0, 400, 10)
    site.send("bids", *[(f"k{at}", {"item": "a", "bid": at + 5}, at + 5) for at in times[::-1]])
    site.send("offers", *[(f"k{at}", {"item": "a", "offer": at}, at) for at in times[::-1]])
    app = site.application()
    bids, offers = (app.dataframe(app.topic(name)).group_by("item") for name in ("bids", "offers"))
    within = {"backward_ms": 5} if join == "interval" else {}
    getattr(bids, f"join_{join}")(offers, on_merge="keep-left", **within)
    pairs = sorted((each["offer"], each["bid"]) for each in app.run(timeout=8))
    assert pairs == [(at, at + 5) for at in times]


def test_live_windows_of_windows_of_a_join_have_every_record(site):
    site.send("users", *[(b'{"id":%d}' % n, {"country": f"c{n % 3}"}, None) for n in range(9)])
    app, totals = site.application(), []
    views = app.dataframe(app.topic("views")).join_table(app.dataframe(app.topic("users")))
    seconds = views.tumbling_window(1000).count().final().group_by(lambda _: "all", name="all")
    seconds.apply(lambda it: it["value"]).tumbling_window(5000).sum().final().update(totals.append)
    sent = []

    def steps():
        with Producer(site.broker.grpc) as producer:

            def send_until_two_results():
                sent.append(producer.send("views", {}, key=str(len(sent) % 9)).result())
                return len(totals) >= 2

            soon(send_until_two_results)

    run_beside(app, steps)
    for total in totals:
        assert total["value"] == sum(
            total["start"] <= it.timestamp_ms < total["end"] for it in sent
        )
