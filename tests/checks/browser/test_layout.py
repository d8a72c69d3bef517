"""Pages fit a telephone, begin with the keyboard, and cope with many topics."""

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.tools.console.topic_list import FEW_PARTITIONS

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


TOO_WIDE = "all => all.some(each => each.scrollWidth > each.clientWidth)"


def test_nothing_scrolls_sideways_at_400_pixels(page, cluster):
    name = cluster.topic("w" * 120)
    with Producer(cluster.grpc) as producer, Admin(cluster.grpc) as admin:
        producer.send(name, b"v" * 1000, key=b"k" * 200)
        admin.alter_group_offsets(name, {(name, 0): 0})
    page.set_viewport_size({"width": 400, "height": 800})
    too_wide = []
    for path in (
        *("/", "/topics", "/groups", f"/groups/{name}", "/access", "/quotas", "/brokers/0"),
        *(
            f"/topics/{name}{rest}"
            for rest in ("", "/records", "/records/0/0", "/partitions", "/groups", "/delete")
        ),
    ):
        assert page.goto(path).ok
        if page.locator("html, .wide").evaluate_all(TOO_WIDE):
            too_wide.append(path)

    assert too_wide == []


def test_long_group_name_takes_one_line_of_the_overview(page, ottla_broker):
    name = "billing-invoice-exporter-production"
    with Admin(ottla_broker.grpc) as admin:
        admin.alter_group_offsets(name, {(ottla_broker.topic("invoices"), 0): 0})
    page.set_viewport_size({"width": 1366, "height": 800})  # with two columns
    page.goto(ottla_broker.http)

    assert page.locator("td.name a", has_text=name).evaluate("a => a.getClientRects().length") == 1


def test_keyboard_skips_the_navigation(page):
    page.goto("/topics")
    for key in ("Tab", "Enter", "Tab"):
        page.keyboard.press(key)

    assert page.locator(":focus").get_attribute("aria-label") == "Find topics"


def test_long_list_of_topics_is_turned_and_updated(page, ottla_broker):
    with Admin(ottla_broker.grpc) as admin:
        admin.create_topics([NewTopic(f"t{number:03}") for number in range(FEW_PARTITIONS + 1)])
    page.goto(f"{ottla_broker.http}/topics")
    with Admin(ottla_broker.grpc) as admin:
        admin.delete_topics(["t150"])  # which the list still has
    page.get_by_role("link", name="next").click()
    page.get_by_role("link", name="t100").wait_for()

    ottla_broker.topic("late")
    page.goto(f"{ottla_broker.http}/topics?now=1&find=late")
    assert page.locator("td.name").all_inner_texts() == ["late"]
