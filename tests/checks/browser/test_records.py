"""Records are searched, followed, written and sent again in a browser, one broker being killed."""

import json
from typing import TYPE_CHECKING

import pytest

from ottla.client.blocking import Admin, Producer
from ottla.model.image import QuotaEntity
from ottla.testing.sandbox import OttlaCluster

if TYPE_CHECKING:
    from playwright.sync_api import Page

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


def test_search_shows_how_far_it_is_and_can_be_stopped(page: Page, cluster: OttlaCluster) -> None:
    """A quota makes it last, however fast the machine is."""
    topic, slow = cluster.topic("slow"), QuotaEntity(topic_prefix="slow")
    with Admin(cluster.grpc) as admin, Producer(cluster.grpc) as producer:
        admin.alter_quotas(slow, {"consumer_byte_rate": 1_000_000})
        for _ in range(99):
            producer.send(topic, bytes(400_000))
        producer.send(topic, b"a needle").result()
        page.goto(f"/topics/{topic}/records?from=start&find=needle")
        page.get_by_role("button", name="Stop").click()
        page.get_by_role("button", name="Continue").wait_for()
        assert 0 < int(page.get_by_role("progressbar").get_attribute("value")) < 100
        admin.alter_quotas(slow, {"consumer_byte_rate": None})

    page.keyboard.press("Enter")
    page.get_by_text("100 of 100 offsets searched").wait_for()
    page.get_by_role("cell", name="a needle").wait_for()


def test_new_records_are_followed_while_a_broker_is_away(page: Page, cluster: OttlaCluster) -> None:
    topic = cluster.topic(partitions=3)
    page.goto(f"/topics/{topic}/records")
    page.get_by_role("button", name="Follow").press("Enter")
    with Producer(cluster.grpc) as producer:
        producer.send(topic, b"before").result()
        page.get_by_role("cell", name="before").wait_for()

        cluster.brokers[2].kill()
        for partition in range(3):
            producer.send(topic, b"after %d" % partition, partition=partition).result()
        for partition in range(3):
            page.get_by_role("cell", name=f"after {partition}").wait_for()

        page.get_by_role("button", name="Pause").click()
        page.get_by_text("Paused.").wait_for()


def test_record_is_written_and_sent_to_another_topic(page: Page, cluster: OttlaCluster) -> None:
    topic, other = cluster.topic(), cluster.topic()
    page.goto(f"/topics/{topic}/records")
    form = page.locator("form[method=post]")
    form.get_by_label("Key", exact=True).fill("<script>alert(1)</script>")
    form.get_by_label("Value", exact=True).fill(json.dumps({"a": [1, 2]}))
    form.get_by_label("Headers").fill("source=browser")
    page.get_by_role("button", name="Produce").click()
    page.get_by_role("link", name="Open it").click()

    page.get_by_text('"a": [').wait_for()
    page.get_by_label("To topic").fill(other)
    page.get_by_role("button", name="Send again").click()
    page.get_by_role("button", name=f"Send to {other}").click()
    page.get_by_role("link", name="Open it").click()

    page.wait_for_url(f"**/{other}/records/0/0")
    assert "browser" in page.locator("main").inner_text()
    assert "<script>alert(1)</script>" in page.locator("main").inner_text()


def test_value_is_downloaded(page: Page, cluster: OttlaCluster) -> None:
    topic = cluster.topic()
    with Producer(cluster.grpc) as producer:
        producer.send(topic, bytes(range(256)) * 200)
    page.goto(f"/topics/{topic}/records")
    page.locator("[data-open]").click()
    with page.expect_download() as download:
        page.get_by_role("link", name="Download").click()

    assert download.value.suggested_filename == f"{topic}-0-0.bin"
    assert download.value.path().read_bytes() == bytes(range(256)) * 200


def test_record_opens_in_place_and_its_json_folds(page: Page, cluster: OttlaCluster) -> None:
    topic = cluster.topic()
    with Producer(cluster.grpc) as producer:
        producer.send(topic, b'{"customer": {"name": "Ann"}}')
    page.goto(f"/topics/{topic}/records?find=ann")
    page.get_by_role("cell", name="customer").click()
    match = page.locator(".detail mark")
    match.wait_for()

    page.locator(".code summary", has_text="customer").click()
    match.wait_for(state="hidden")
    page.locator(".detail").get_by_role("link", name="bytes").click()
    page.get_by_text("7b 22 63").wait_for()
    assert page.url.endswith("/records?find=ann")


def test_times_are_shown_and_typed_in_the_chosen_zone(chromium, cluster: OttlaCluster) -> None:
    topic = cluster.topic(**{"retention.ms": "-1"})
    with Producer(cluster.grpc) as producer:
        producer.send(topic, b"noon", timestamp_ms=1_704_110_400_000)
    with chromium.new_context(base_url=cluster.brokers[0].http, timezone_id="Asia/Tokyo") as tokyo:
        page = tokyo.new_page()
        page.goto(f"/topics/{topic}/records")
        page.get_by_text("2024-01-01 21:00:00.000").wait_for()
        page.get_by_label("Until").fill("2024-01-01 20:59")
        page.keyboard.press("Enter")
        page.get_by_text("No record matches.").wait_for()
        page.get_by_label("From").fill("2024-1-1 9:00")
        page.get_by_label("Until").fill("2024-01-02 9:00")
        page.keyboard.press("Enter")
        page.get_by_text("1 record matches.").wait_for()
        assert page.get_by_label("From").input_value() == "2024-01-01T09:00+09:00"

        page.get_by_role("button", name="Local time").click()
        page.goto(f"/topics/{topic}/records")
        page.get_by_text("2024-01-01 12:00:00.000").wait_for()
