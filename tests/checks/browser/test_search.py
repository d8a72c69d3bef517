"""Searches in a browser are exact among untidy records, and following marks its gaps."""

import asyncio
import csv
import json
import re
import shlex
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from ottla.client.blocking import Admin, Producer
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.schemas.codec.framing import prefix_of
from ottla.model.image import QuotaEntity
from ottla.tools.console.records import RECORDS_FOLLOWED
from tests.common.schemas.examples import record
from tests.support.commands import run_ottla
from tests.tools.console.untidy_topics import UntidyTopic

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


def send(cluster, topic, values):
    with Producer(cluster.grpc) as producer:
        for value in values:
            producer.send(topic, value)


def search(page, topic, **fields):
    page.goto(f"/topics/{topic}/records")
    for label, text in fields.items():
        page.get_by_role("search").get_by_label(label, exact=True).fill(text)
    with page.expect_navigation():
        page.keyboard.press("Enter")


def follow(page, topic):
    page.goto(f"/topics/{topic}/records")
    page.get_by_role("button", name="Follow").click()
    page.get_by_text("Following.").wait_for()


def test_text_that_the_list_shows_is_found(page, cluster):
    topic = cluster.topic()
    send(cluster, topic, [rb'{"url": "https:\/\/a.example\/?b\u0026c\u002Bd"}'])
    page.goto(f"/topics/{topic}/records")
    shown = page.locator("#rows .string").inner_text()

    search(page, topic, Text=shown)

    page.get_by_text("1 record matches.").wait_for()
    assert page.locator("mark").inner_text() == '"https://a.example/?b&c+d"'


def test_list_count_and_download_agree_among_late_timestamps(page, cluster):
    with closing(UntidyTopic(cluster, 1, 400)) as topic:
        first, last = topic.time_at(0.3), topic.time_at(0.7)
        expected = topic.scan({"from": first, "until": last})
        search(page, topic.name, From=str(first), Until=str(last))
        page.get_by_text(re.compile(f"^{len(expected)} records match")).wait_for()
        while page.get_by_role("button", name="Continue").count():
            page.get_by_role("button", name="Continue").click()
            page.get_by_role("button", name="Stop").wait_for(state="detached")
        with page.expect_download() as download:
            page.get_by_role("link", name="CSV").click()

    listed = [each.split(":") for each in page.locator("[data-open]").all_inner_texts()]
    with download.value.path().open(encoding="utf-8-sig", newline="") as file:
        saved = [(row["_partition"], row["_offset"]) for row in csv.DictReader(file)]
    for places in (listed, saved):
        assert sorted((int(partition), int(offset)) for partition, offset in places) == expected


def test_count_goes_on_after_the_list_is_full(page, cluster):
    """A quota makes it take several requests, however fast the machine is."""
    topic, slow = cluster.topic("counted"), QuotaEntity(topic_prefix="counted")
    send(cluster, topic, [b"needle"] * 60 + [b"needle".ljust(400_000)] * 40)
    with Admin(cluster.grpc) as admin:
        admin.alter_quotas(slow, {"consumer_byte_rate": 1_000_000})
        page.goto(f"/topics/{topic}/records?from=start&find=needle")
        page.get_by_text("At least").wait_for()
        admin.alter_quotas(slow, {"consumer_byte_rate": None})

    page.get_by_text(re.compile("^100 records match")).wait_for()
    assert page.locator("#rows tr").count() == 50


def test_record_is_followed_when_its_transaction_commits(page, cluster):
    topic = cluster.topic()
    follow(page, topic)
    with Producer(cluster.grpc, transactional_id=topic) as producer, producer.transaction():
        producer.send(topic, b"slow").result()
        send(cluster, topic, [b"later"])
        page.get_by_text("hides up to 2 records").wait_for()

    page.get_by_role("cell", name="slow").wait_for()
    assert page.locator("#rows tr").count() == 2
    page.get_by_text("hides up to").wait_for(state="detached")


def test_burst_is_followed_whole(page, cluster):
    topic = cluster.topic()
    follow(page, topic)

    send(cluster, topic, [f"burst {number}" for number in range(80)])

    page.get_by_role("cell", name="burst 79").wait_for()
    assert page.locator("[data-open]").count() == 80


def test_gap_stays_marked_and_leads_to_its_records(page, cluster):
    topic = cluster.topic()
    follow(page, topic)
    with Producer(cluster.grpc, transactional_id=topic) as producer, producer.transaction():
        for number in range(RECORDS_FOLLOWED + 30):
            producer.send(topic, f"burst {number}")
    page.get_by_text("arrived too fast").wait_for()
    send(cluster, topic, [b"afterwards"])
    page.get_by_role("cell", name="afterwards").wait_for()

    with page.expect_popup() as gap:
        page.get_by_role("link", name="Show this gap").click()

    gap.value.get_by_role("cell", name="burst 0").wait_for()
    assert gap.value.locator("[data-open]").count() == 30


def test_until_now_and_a_column_through_a_list_are_accepted(page, cluster):
    topic = cluster.topic()
    send(cluster, topic, [{"items": [{"sku": "a-1"}, {"sku": "b-2"}]}])

    search(page, topic, Until="now", Columns="items.sku")

    assert page.locator("[data-field]").inner_text() == '["a-1","b-2"]'


def test_next_on_the_last_record_says_that_it_is_the_last(page, cluster):
    topic = cluster.topic()
    send(cluster, topic, [b"only"])
    page.goto(f"/topics/{topic}/records/0/0")

    page.get_by_role("link", name="Next").click()

    page.get_by_text("This is the last record of partition 0.").wait_for()


@pytest.mark.parametrize("fields", [{"JSON field": "items.sku=a-1"}, {"Text": "sku"}], ids=str)
def test_export_command_writes_the_records_of_the_page(page, cluster, tmp_path, fields):
    topic = cluster.topic()
    send(cluster, topic, [{"id": 0}, {"id": 1, "items": [{"sku": "b"}, {"sku": "a-1"}]}, "a line"])
    search(page, topic, **fields)
    command = page.locator(".command", has_text="Export").locator("code").inner_text()

    run_ottla(*shlex.split(command)[1:], cwd=tmp_path)

    with (tmp_path / f"{topic}.csv").open(encoding="utf-8-sig", newline="") as file:
        exported = [row["_offset"] for row in csv.DictReader(file)]
    assert exported == page.locator("[data-open]").all_inner_texts() == ["1"]


def test_key_is_downloaded_although_another_key_cannot_be_decoded(page, cluster):
    topic, registry = cluster.topic(), SchemaRegistry(cluster.schema_registry_url)
    registering = registry.register(f"{topic}-value", record(name="string"))
    with ThreadPoolExecutor(1) as thread:  # Playwright occupies this thread's event loop
        frame = prefix_of(thread.submit(asyncio.run, registering).result())
    with Producer(cluster.grpc) as producer:
        producer.send(topic, frame + b"\6an", key="other")
        producer.send(topic, frame + b"\6ann", key="mine")
    search(page, topic, Key="mine")

    with page.expect_download() as download:
        page.get_by_role("link", name="JSON lines").click()

    assert json.loads(download.value.path().read_text())["name"] == "ann"
