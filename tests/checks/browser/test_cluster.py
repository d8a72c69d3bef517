"""The views of the cluster do their work in a browser, a broker being killed in the middle."""

import re

import pytest

from ottla.client.blocking import Producer
from ottla.model.errors import ProducerFencedError
from ottla.tools.connect.worker_client import WorkerClient

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


def confirm(row, label: str) -> None:
    row.locator("summary").press("Enter")
    row.get_by_role("button", name=label).press("Enter")


def test_overview_follows_a_broker_that_dies_and_comes_back(page, cluster):
    cluster.topic(partitions=3)
    page.goto("/")
    page.get_by_text("the checks of").wait_for()
    page.get_by_role("link", name="broker 1").focus()

    cluster.brokers[2].kill()
    page.get_by_text(re.compile("Broker 2 at .* is not serving")).wait_for()
    page.get_by_role("alert").get_by_text("under-replicated").wait_for()
    assert page.locator(":focus").inner_text() == "broker 1"
    assert page.locator("polyline.in").get_attribute("points")

    cluster.brokers[2].start()
    page.reload()
    page.get_by_role("alert").get_by_text("under-replicated").wait_for(state="detached")
    page.get_by_text("Broker 2 started serving").first.wait_for()


def test_page_says_that_its_own_broker_is_gone(page, cluster):
    page.goto(cluster.brokers[2].http)
    cluster.brokers[2].kill()

    page.get_by_text("This broker does not respond").wait_for()


def test_quorum_is_shown_and_a_setting_of_brokers_changed(page, cluster):
    page.goto("/brokers/all?find=log.retention.ms")
    page.get_by_label("log.retention.ms", exact=True).fill("86400000")
    page.keyboard.press("Enter")
    page.get_by_text("set for all brokers").wait_for()

    cluster.brokers[2].kill()
    page.get_by_role("button", name="Reset").click()
    page.get_by_text("set for all brokers").wait_for(state="detached")
    page.get_by_role("status").get_by_text("log.retention.ms of").wait_for()
    page.get_by_role("link", name="Brokers", exact=True).first.click()
    page.get_by_role("row", name="broker 2 not serving voter disconnected").wait_for()


def test_open_transaction_is_aborted(page, cluster):
    topic = cluster.topic()
    producer = Producer(cluster.grpc, transactional_id="till <1>", transaction_timeout_ms=600_000)
    producer.begin_transaction()
    producer.send(topic, b"x").result()
    page.goto("/transactions")

    cluster.brokers[2].kill()
    confirm(page.get_by_role("row", name="till <1> Ongoing"), "Abort")
    page.get_by_text("No transaction is open.").wait_for()
    with pytest.raises(ProducerFencedError):
        producer.stop()


def test_user_sees_what_a_rule_allows_until_it_is_removed(page, cluster, chromium):
    topic, _ = cluster.topic(), cluster.topic()
    page.goto("/access")
    page.get_by_text("Add a user").click()
    page.locator("[action='/access/users']").get_by_label("Name").fill("billing")
    page.get_by_label("New password").fill("secret")
    page.get_by_label("Repeat it").fill("secret")
    page.keyboard.press("Enter")
    page.get_by_text("User billing was added.").wait_for()

    cluster.brokers[2].kill()
    page.get_by_text("Add a rule").click()
    form = page.locator("[action='/access/rules'].fields")
    form.locator("[name=user]").fill("billing")
    form.locator("[name=name]").fill(topic)
    page.keyboard.press("Enter")
    page.get_by_text(f"From now on, User:billing may read topic {topic}.").wait_for()
    login = {"username": "billing", "password": "secret"}
    with chromium.new_context(base_url=cluster.brokers[0].http, http_credentials=login) as other:
        tab = other.new_page()
        tab.goto("/login")
        tab.goto("/topics")
        assert tab.locator("td.name").all_inner_texts() == [topic]
        tab.get_by_role("link", name=topic).click()
        tab.get_by_role("link", name="Settings").click()
        tab.get_by_text("Viewing settings requires").wait_for()

    confirm(page.get_by_role("row", name=topic), "Remove")
    page.get_by_text("Removed: ").wait_for()
    form = page.locator("[action='#test']")
    form.locator("[name=user]").fill("billing")
    form.locator("[name=operation]").select_option("read")
    form.locator("[name=name]").fill(topic)
    page.keyboard.press("Enter")
    page.get_by_text("Denied: no rule allows it.").wait_for()
    page.get_by_role("link", name="Remove billing").click()
    page.get_by_role("button", name="Remove billing").click()
    page.get_by_text("Removed the user billing.").wait_for()


def test_quota_is_set_and_removed(page, cluster):
    page.goto("/quotas")
    page.get_by_label("Client id").fill("loader")
    page.get_by_label("Value").fill("1000000")
    page.keyboard.press("Enter")
    row = page.get_by_role("row", name="client id loader producer_byte_rate 1,000,000")
    row.wait_for()

    cluster.brokers[2].kill()
    confirm(row, "Remove")
    page.get_by_text("There are no quotas.").wait_for()


def test_failed_connector_is_restarted_paused_and_resumed(page, cluster, worker):
    WorkerClient(worker.url).create("shop", {"database.hostname": "db1"})
    worker.fail("shop", "java.lang.IllegalStateException: the table <orders> is gone")
    page.goto("/connectors")
    page.get_by_role("link", name="shop").click()
    page.get_by_role("alert").get_by_text("the table <orders> is gone").wait_for()

    cluster.brokers[2].kill()
    page.get_by_role("button", name="Restart").click()
    page.get_by_text("shop was restarted.").wait_for()
    page.get_by_role("button", name="Pause").click()
    page.get_by_role("button", name="Resume").click()
    page.get_by_role("row", name="connector running").wait_for()
