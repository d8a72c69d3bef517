"""A group is looked at and moved in a browser, but not under its members."""

from typing import TYPE_CHECKING

import pytest

from ottla.client.blocking import Admin, Consumer, Producer
from ottla.testing.sandbox import OttlaCluster

if TYPE_CHECKING:
    from playwright.sync_api import Page

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


def test_group_is_moved_once_its_members_have_left(page: Page, cluster: OttlaCluster) -> None:
    topic, group = cluster.topic(), "billing/eu"
    with Producer(cluster.grpc) as producer:
        for _ in range(10):
            producer.send(topic, b"x")
    options = {"group_id": group, "auto_offset_reset": "earliest", "enable_auto_commit": False}
    with Consumer(topic, bootstrap_servers=cluster.grpc, **options) as consumer:
        next(consumer)
        consumer.commit({(topic, 0): 6})
        page.goto("/groups")
        page.get_by_role("link", name=group).click()
        page.get_by_role("cell", name="steady").wait_for()
        assert page.get_by_text("no member").count() == 0
        page.get_by_role("button", name="Preview").click()
        page.get_by_text("has 1 active member").wait_for()

    cluster.brokers[2].kill()
    page.locator("select[name=to]").select_option("shift")
    page.get_by_label("Value").fill("-4")
    page.keyboard.press("Enter")
    page.get_by_text("will read 4 records again.").wait_for()
    page.wait_for_load_state()
    assert page.locator("td").all_inner_texts() == [f"{topic}-0", "6", "2", "-4"]
    page.get_by_role("button", name="Reset offsets").press("Enter")
    page.get_by_text(f"The offsets of group {group} were reset in {topic}-0.").wait_for()

    with Admin(cluster.grpc) as admin:
        committed = admin.group_offsets(group)
    assert [each.offset for each in committed.values() if each is not None] == [2]
