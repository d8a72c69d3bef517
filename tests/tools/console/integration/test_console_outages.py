"""On three brokers, the operators' and topics' pages show no value that is not in force."""

import re

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.model.load import applications_of
from ottla.testing.sandbox import OttlaCluster
from tests.support.polling import wait_until
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(180)]

DASH = "\N{EN DASH}"


@pytest.fixture(scope="module")
def running():
    """Ann may only read ``diary``. Each partition of it has one replica, and one record."""
    with OttlaCluster(3, {"authorizer.enable": "true", "super.users": "User:ANONYMOUS"}) as cluster:
        with Admin(cluster.grpc) as admin, Producer(cluster.grpc) as producer:
            admin.create_topics([NewTopic("diary", partitions=3, replication_factor=1)])
            admin.set_password("ann", "secret")
            for partition in range(3):
                producer.send_and_wait("diary", b"x", partition=partition)
        rule = {"user": "ann", "operation": "read", "type": "topic", "name": "diary"}
        Browser(cluster.brokers[0].http).post("/access/rules", **rule)
        yield cluster


@pytest.fixture
def cluster(running):
    running.heal()
    wait_until(lambda: "diary healthy" in Browser(running.brokers[0].http).get("/topics").text)
    return running


@pytest.fixture
def browser(cluster):
    return Browser(cluster.brokers[0].http)


def value_of(page, key):
    return re.search(f'name="value" value="([^"]*)" aria-label="{key}"', page.raw)[1]


def test_settings_of_all_brokers_are_those_in_force(browser):
    page = browser.get("/brokers/all")

    assert value_of(page, "default.replication.factor") == "3"
    assert value_of(page, "min.insync.replicas") == "2"


def test_settings_of_all_brokers_name_a_broker_with_another_value(browser):
    browser.post("/brokers/1", key="message.max.bytes", value="2000000")

    assert "But 2000000 on broker 1." in browser.get("/brokers/all?find=message.max.bytes").text


def test_user_who_may_only_read_sees_no_wrong_size_and_is_told_what_is_hidden(cluster):
    ann = Browser(cluster.brokers[0].http, user="ann:secret")

    assert "3 records size unknown" in ann.get("/topics/diary/records").text
    assert f"diary healthy 3 1 3 unknown {DASH} {DASH} hidden" in ann.get("/topics").text
    assert "hidden from this user" in ann.get("/").text
    assert "Log in as another user" in ann.get("/brokers").text


def test_user_who_may_only_read_cannot_delete_the_topic(cluster, browser):
    ann, path = Browser(cluster.brokers[0].http, user="ann:secret"), "/topics/diary/delete"

    assert "User:ann may not" in ann.confirm(path, ann.get(path), confirm="diary").text
    assert "diary" in browser.get("/topics").text


def test_costliest_client_is_the_user_who_logged_in(cluster):
    login = {"username": "ann", "password": "secret", "client_id": "report"}
    with Admin(cluster.grpc, **login) as ann, Admin(cluster.grpc) as admin:

        def principals():
            for _ in range(20):
                ann.describe_topics(["diary"])
            loads = (admin.describe_broker(each).load for each in range(3))
            costs = (each for load in loads for each in applications_of(load))
            return {each.principal for each in costs if each.client_id == "report"}

        assert wait_until(principals) == {"User:ann"}


@pytest.mark.faults
def test_pages_show_an_offline_partition_and_no_partial_size(cluster, browser):
    cluster.brokers[2].kill()
    wait_until(lambda: "1 offline" in browser.get("/topics").text)

    assert f"diary 1 offline 3 1 {DASH} unknown" in browser.get("/topics").text
    assert "offline no leader" in browser.get("/topics/diary/partitions").text
    assert "settings and all its records." in browser.get("/topics/diary/delete").text
    assert "Broker 2 is not serving" in browser.get("/brokers/2").text
    assert "There is no broker 7" in browser.get("/brokers/7").text
    assert "values of broker 2 are unknown" in browser.get("/brokers/all").text
    assert "This permanently deletes" not in browser.get("/topics/diary/empty").text


@pytest.mark.faults
def test_no_page_shows_a_controller_or_a_healthy_topic_without_a_majority(cluster, browser):
    cluster.brokers[1].kill()
    cluster.brokers[2].kill()
    wait_until(lambda: "controller none" in browser.get("/brokers").text)

    assert "<small>controller</small>" not in browser.get("/").raw
    for path in ("/", "/topics", "/topics/diary/partitions"):
        page = browser.get(path).text
        assert ("There is no controller" in page, "healthy" in page) == (True, False), path
    saved = browser.post("/topics/diary", key="segment.ms", value="2d")
    assert "has no controller" in saved.text
