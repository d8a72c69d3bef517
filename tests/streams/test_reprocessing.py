"""A reprocessed application has the results of a run that never went wrong, or does not run."""

import asyncio
import json
import random
import time
from collections import Counter
from itertools import count
from uuid import uuid4

import pytest

from ottla.client import Admin as AsyncAdmin
from ottla.client import NewTopic, TopicPartition
from ottla.client.admin.reprocessing import plan_reprocessing, reprocess
from ottla.client.blocking import Admin, Producer
from ottla.model.errors import PolicyViolationError
from tests.support.commands import run_ottla

pytestmark = [
    pytest.mark.streams,
    pytest.mark.timeout(240),
    pytest.mark.ottla(settings={"group.initial.rebalance.delay.ms": "0"}),
]
confluent_kafka = pytest.importorskip("confluent_kafka")

from quixstreams.sinks.core.list import ListSink  # noqa: E402

from ottla.streams import Application  # noqa: E402

PATIENCE_S = 60
WINDOW_MS = 1_000


class Shop:
    """Generated sales, and an application that adds them up."""

    def __init__(self, broker, home):
        self.broker, self.home = broker, home
        self.group = f"revenue{uuid4().hex[:8]}"
        self.sales_topic, self.results_topic = f"{self.group}.sales", f"{self.group}.results"
        self.sales, self.random = [], random.Random(7)
        self._clock_ms = count((time.time_ns() // 10**9 - 3600) * 1000, 100)
        self._results_read = 0
        with Admin(broker.grpc) as admin:
            admin.create_topics([NewTopic(self.sales_topic, 3), NewTopic(self.results_topic, 1)])

    def sell(self, number):
        """Send sales, and return the time of the first."""
        with Producer(self.broker.grpc) as producer:
            for _ in range(number):
                sale = {
                    "id": len(self.sales),
                    "shop": f"shop {self.random.randrange(8)}",
                    "item": f"item {self.random.randrange(4)}",
                    "amount": self.random.randrange(1, 100),
                    "time": next(self._clock_ms),
                }
                self.sales.append(sale)
                producer.send(self.sales_topic, sale, key=sale["shop"], timestamp_ms=sale["time"])
        return self.sales[-number]["time"]

    def running_totals(self, by="shop"):
        """Return each sale's id with the total so far, computed without the application."""
        totals, results = Counter(), {}
        for sale in self.sales:
            totals[sale[by]] += sale["amount"]
            results[sale["id"]] = totals[sale[by]]
        return results

    def application(self, machine, **options):
        return Application(
            self.broker.kafka,
            consumer_group=self.group,
            state_dir=self.home / machine,
            loglevel=None,
            commit_interval=0.2,
            **options,
        )

    def add_up(self, records, *, machine="a", by="shop", factor=1, **options):
        """Process so many sales, and return the results that were written."""

        def add(sale, state):
            state.set("total", state.get("total", 0) + factor * sale["amount"])
            if next(processed) == records:
                app.stop()
            return sale | {"total": state.get("total")}

        app, sink, processed = self.application(machine, **options), ListSink(), count(1)
        sales = app.dataframe(app.topic(self.sales_topic))
        sales = sales if by == "shop" else sales.group_by(by)
        totals = sales.apply(add, stateful=True).drop("time")
        totals.to_topic(app.topic(self.results_topic), key=lambda sale: sale[by]).sink(sink)
        app.run(timeout=PATIENCE_S)
        results = self.new_results()
        assert list(sink) == results
        return results

    def count_windows(self, windows):
        app, closed = self.application("a"), []
        sales = app.dataframe(app.topic(self.sales_topic)).group_by("item")
        counts = app.final(sales.tumbling_window(WINDOW_MS).count())
        counts = counts.to_topic(app.topic(self.results_topic, key_serializer="str"))
        counts.update(lambda each: closed.append(each) or len(closed) < windows or app.stop())
        app.run(timeout=PATIENCE_S)
        return self.new_results()

    def new_results(self):
        words = ("consume", self.results_topic, "--from-beginning")
        results = list(map(json.loads, self.ottla(*words).stdout.splitlines()))
        new, self._results_read = results[self._results_read :], len(results)
        return new

    def ottla(self, *words, status=0):
        return run_ottla(*words, "--bootstrap", self.broker.grpc, status=status)

    def reprocess(self, *options, status=0):
        return self.ottla("group", "reprocess", self.group, "--yes", *options, status=status).stderr

    def rewind_as_kafkas_tools_do(self):
        consumer = confluent_kafka.Consumer(
            {"bootstrap.servers": self.broker.kafka, "group.id": self.group}
        )
        offsets = [confluent_kafka.TopicPartition(self.sales_topic, each, 0) for each in range(3)]
        consumer.commit(offsets=offsets, asynchronous=False)
        consumer.close()


@pytest.fixture
def shop(ottla_broker, tmp_path):
    return Shop(ottla_broker, tmp_path)


def totals_of(results):
    return sorted((each["id"], each["total"]) for each in results)


@pytest.mark.parametrize("guarantee", ["exactly-once", "at-least-once"])
def test_results_from_a_time_are_corrected_and_earlier_ones_are_not_repeated(shop, guarantee):
    shop.sell(100)
    shop.add_up(100, processing_guarantee=guarantee)
    mistake_ms = shop.sell(100)
    shop.add_up(100, factor=-1, processing_guarantee=guarantee)
    shop.sell(20)

    shop.reprocess("--from-timestamp", str(mistake_ms))

    results = shop.add_up(30, processing_guarantee=guarantee)
    results += shop.add_up(190, machine="b", processing_guarantee=guarantee)
    assert totals_of(results) == sorted(shop.running_totals().items())[100:]


def test_results_that_were_never_written_are_not_withheld(shop):
    shop.sell(50)
    shop.add_up(50)
    shop.sell(50)

    shop.reprocess("--from-timestamp", str(shop.sell(10)))

    assert totals_of(shop.add_up(110)) == sorted(shop.running_totals().items())[50:]


def test_machine_that_was_away_discards_its_state_from_before_the_reprocessing(shop):
    shop.sell(20)
    shop.add_up(20, by="item", factor=-1, machine="away")
    shop.sell(200)
    shop.reprocess("--from-beginning")
    results = shop.add_up(220, by="item")
    shop.sell(20)

    results += shop.add_up(20, by="item", machine="away")

    assert sorted(each["id"] for each in results) == list(range(240))
    expected = shop.running_totals("item")
    assert {each["item"]: each["total"] for each in results} == {
        sale["item"]: expected[sale["id"]] for sale in shop.sales
    }


def test_windows_that_end_after_the_time_are_written_again(shop):
    shop.sell(55)
    mistake_ms = shop.sell(45)
    windows = Counter((sale["time"] // WINDOW_MS * WINDOW_MS, sale["item"]) for sale in shop.sales)
    shop.count_windows(len(windows))

    shop.reprocess("--from-timestamp", str(mistake_ms))

    assert sorted((each["start"], each["value"]) for each in shop.count_windows(len(windows))) == (
        sorted((start, n) for (start, _), n in windows.items() if start + WINDOW_MS > mistake_ms)
    )


def test_windows_that_had_no_result_are_written_although_they_precede_the_time(shop):
    shop.sell(20)
    shop.count_windows(len({(sale["time"] // WINDOW_MS, sale["item"]) for sale in shop.sales}))
    history = {"item": "old item", "time": shop.sales[0]["time"]}
    with Producer(shop.broker.grpc) as producer:
        producer.send(shop.sales_topic, history, key="shop", timestamp_ms=history["time"])

    shop.reprocess("--from-timestamp", "1s")

    windows = {(sale["time"] // WINDOW_MS, sale["item"]) for sale in [*shop.sales, history]}
    assert sum(each["value"] for each in shop.count_windows(len(windows))) == 21


def test_rewound_input_of_a_group_by_is_refused_until_the_offsets_are_restored(shop):
    shop.sell(30)
    shop.add_up(30, by="item")
    shop.rewind_as_kafkas_tools_do()

    with pytest.raises(PolicyViolationError, match=r"behind its state(?s:.*)ottla group reprocess"):
        shop.add_up(30, by="item")

    shop.ottla("group", "restore-offsets", shop.group)
    shop.sell(5)
    assert sorted(each["id"] for each in shop.add_up(5, by="item")) == list(range(30, 35))


def test_application_refuses_to_run_after_its_changelog_was_deleted(shop):
    shop.sell(30)
    shop.add_up(30)
    with Admin(shop.broker.grpc) as admin:
        admin.delete_topics([f"changelog__{shop.group}--{shop.sales_topic}--default"])

    with pytest.raises(PolicyViolationError, match=r"state of group \S+ was deleted"):
        shop.add_up(1)


def test_interrupted_reprocessing_stops_the_application_until_it_is_repeated(shop):
    class InterruptedAdmin(AsyncAdmin):
        async def delete_topics(self, *arguments, **options):
            await super().delete_topics(*arguments, **options)
            raise InterruptedError

    async def attempt():
        async with InterruptedAdmin(shop.broker.grpc) as admin:
            await reprocess(admin, await plan_reprocessing(admin, shop.group, mistake_ms))

    shop.sell(30)
    mistake_ms = shop.sell(30)
    shop.add_up(60)
    with pytest.raises(InterruptedError):
        asyncio.run(attempt())

    with pytest.raises(PolicyViolationError, match="is unfinished"):
        shop.add_up(60)
    assert "interrupted" in shop.ottla("group", "restore-offsets", shop.group, status=1).stderr

    shop.reprocess("--from-timestamp", str(mistake_ms))
    assert totals_of(shop.add_up(60)) == sorted(shop.running_totals().items())[30:]


def test_input_that_is_deleted_before_it_is_reprocessed_stops_the_application(shop):
    shop.sell(30)
    shop.add_up(30)
    shop.reprocess("--from-beginning")
    with Admin(shop.broker.grpc) as admin:
        admin.delete_records({TopicPartition(shop.sales_topic, each): -1 for each in range(3)})

    with pytest.raises(PolicyViolationError, match="before it was reprocessed"):
        shop.add_up(1)
