"""Topics are created, changed, enlarged, emptied and deleted in a browser, after it says how."""

from typing import TYPE_CHECKING

import pytest

from ottla.client.blocking import Producer
from ottla.testing.sandbox import OttlaCluster

if TYPE_CHECKING:
    from playwright.sync_api import Page

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


def test_topic_lives_and_dies_by_keyboard(page: Page, cluster: OttlaCluster) -> None:
    page.goto("/topics")
    if not page.get_by_label("Name").is_visible():
        page.get_by_text("Create a topic").click()
    page.get_by_label("Name").fill("made-in-a-browser")
    page.get_by_label("Partitions").fill("2")
    page.keyboard.press("Enter")
    page.get_by_text("will have 2 partitions, each on 3 brokers.").wait_for()
    page.locator("button:focus").press("Enter")
    page.get_by_text("Created the topic made-in-a-browser.").wait_for()

    page.get_by_label("retention.ms", exact=True).fill("3600000")
    page.keyboard.press("Enter")
    page.get_by_role("status").get_by_text("retention.ms of").wait_for()

    page.get_by_label("Total partitions").fill("3")
    page.keyboard.press("Enter")
    page.get_by_text("will have 3 partitions instead of 2.").wait_for()
    page.locator("button:focus").press("Enter")
    page.get_by_text("made-in-a-browser now has 3 partitions.").wait_for()

    cluster.brokers[2].kill()
    with Producer(cluster.grpc) as producer:
        producer.send("made-in-a-browser", b"x").result()
    page.get_by_role("button", name="Empty…").press("Enter")
    page.get_by_text("deletes 1 record of made-in-a-browser").wait_for()
    page.locator("[name=confirm]:focus").press_sequentially("made-in-a-browser")
    page.keyboard.press("Enter")
    page.get_by_text("The records of made-in-a-browser were deleted.").wait_for()

    page.get_by_role("button", name="Delete the topic…").press("Enter")
    page.locator("[name=confirm]:focus").press_sequentially("made-in-a-browser")
    page.keyboard.press("Enter")
    page.get_by_text("Deleted the topic made-in-a-browser.").wait_for()
    assert page.get_by_role("link", name="made-in-a-browser").count() == 0


def test_topics_are_found_and_sorted(page: Page, cluster: OttlaCluster) -> None:
    small = cluster.topic("sorted-a", partitions=1)
    large = cluster.topic("sorted-b", partitions=4)
    page.goto("/topics?find=sorted-")
    page.get_by_role("link", name="partitions").click()
    page.wait_for_url("**sort=-partitions")

    assert page.locator("td.name").all_inner_texts() == [large, small]
