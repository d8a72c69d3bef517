"""The pages of groups and queues stay true, and their forms act once, while brokers fail."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model import dead_letters
from ottla.model.errors import OttlaError
from ottla.testing.sandbox import OttlaCluster
from tests.support.polling import wait_until
from tests.tools.console.browser import hidden_fields
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(180)]

LETTERS = 1_500
"""Three transactions."""


@pytest.fixture(scope="module")
def shared():
    with OttlaCluster(3) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared):
    shared.heal()
    return shared


@pytest.fixture
def admin(cluster):
    with Admin(cluster.direct_grpc) as admin:
        yield admin


def browser_beside(cluster, doomed):
    return Browser(next(each for each in cluster.brokers if each is not doomed).http)


def send(cluster, topic, count, **options):
    with Producer(cluster.direct_grpc) as producer:
        for number in range(count):
            producer.send(topic, b"%d" % number, **options)


def test_lag_leaves_out_an_offline_partition_and_says_so(cluster, admin):
    admin.create_topics([NewTopic("single", 3, 1)])
    for partition in range(3):
        send(cluster, "single", 10, partition=partition)
    doomed = cluster.leader_of("single", 2)
    admin.alter_group_offsets("readers", {TopicPartition("single", 0): 4})
    browser = browser_beside(cluster, doomed)
    assert "records behind 26 " in browser.get("/groups/readers").text

    doomed.kill()
    wait_until(lambda: "records behind 16+" in browser.get("/groups/readers").text, interval_s=0.5)

    page = browser.get("/groups/readers").text
    assert "The lag leaves out single-2." in page
    skip = "/skip-record?group=readers&topic=single&partition=2&offset=0"
    assert browser.get(skip).status == 400
    assert browser.get("/topics/single/records.csv").status == 400
    assert browser.get("/topics/single/empty").status == 400
    assert browser.get("/reset-group?group=readers&to=end").status == 400


def test_skip_is_carried_out_although_the_coordinator_has_moved(cluster, admin):
    topic = cluster.topic()
    send(cluster, topic, 3)
    admin.alter_group_offsets(topic, {TopicPartition(topic, 0): 0})
    doomed = cluster.coordinator_of(topic)
    browser = browser_beside(cluster, doomed)
    question = browser.get(f"/skip-record?group={topic}&topic={topic}&partition=0&offset=0")

    doomed.kill()
    wait_until(lambda: browser.confirm("/skip-record", question).status == 200, interval_s=0.5)

    assert admin.group_offsets(topic)[TopicPartition(topic, 0)].offset == 1


def test_group_is_no_longer_blocked_after_the_timeout_of_its_transaction(cluster, admin):
    topic, browser = cluster.topic(), Browser(cluster.brokers[0].http)
    admin.alter_group_offsets(topic, {TopicPartition(topic, 0): 0})
    options = {"transactional_id": topic, "transaction_timeout_ms": 3000}
    with suppress(OttlaError), Producer(cluster.direct_grpc, **options) as producer:
        producer.begin_transaction()
        producer.send_offsets_to_transaction({TopicPartition(topic, 0): 1}, topic)
        assert "waits for" in browser.get(f"/groups/{topic}").text

        wait_until(lambda: "waits for" not in browser.get(f"/groups/{topic}").text, interval_s=0.5)

    assert admin.group_offsets(topic)[TopicPartition(topic, 0)].offset == 0


@pytest.mark.parametrize("doomed_topic", ["{}", "dlq.{}"])
def test_letters_are_resent_once_although_a_leader_dies(cluster, admin, doomed_topic):
    name = cluster.queue().name
    with Producer(cluster.direct_grpc) as producer:
        for number in range(LETTERS):
            headers = {
                dead_letters.TOPIC: name,
                dead_letters.GROUP: name,
                dead_letters.PARTITION: "0",
                dead_letters.OFFSET: str(number),
            }
            producer.send(f"dlq.{name}", b"%d" % number, headers=headers)
    doomed, partition = cluster.leader_of(doomed_topic.format(name)), TopicPartition(name, 0)
    browser = browser_beside(cluster, doomed)
    form = hidden_fields(browser.get(f"/queues/{name}").raw, "Send all again")

    with ThreadPoolExecutor() as pool:
        clicked = pool.submit(browser.post, "/dead-letters", **form)
        wait_until(lambda: admin.list_offsets({partition: -1})[partition].offset, interval_s=0.002)
        doomed.kill()
        assert not clicked.done()
        answer = clicked.result()

    assert f"Resent {LETTERS:,} dead letters of queue {name}" in answer.text
    wait_until(lambda: admin.describe_queue(name).waiting == LETTERS, interval_s=0.2)
    with Consumer(name, bootstrap_servers=cluster.direct_grpc, auto_offset_reset="earliest") as it:
        assert [int(next(it).value) for _ in range(LETTERS)] == list(range(LETTERS))
    assert admin.describe_queue(name).dead == 0


def test_purge_cancels_what_it_showed_although_the_leader_dies(cluster, admin):
    name = cluster.queue().name
    send(cluster, name, 100)
    doomed = cluster.leader_of(name)
    browser = browser_beside(cluster, doomed)
    question = browser.post("/jobs", queue=name, action="purge")
    send(cluster, name, 3)

    doomed.kill()
    answer = browser.confirm("/jobs", question)

    assert re.search(r"Purged (\d+) jobs", answer.text)[1] == "100"
    jobs = admin.list_jobs(name, "waiting").jobs
    assert [job.id for job in jobs] == [f"{name}:0:{offset}" for offset in range(100, 103)]
