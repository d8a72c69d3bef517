"""Groups, queues and transactions in a browser, with data that is not tidy."""

from contextlib import contextmanager

import confluent_kafka
import pytest

from ottla.client.admin.transactions import LONG_OPEN_MS
from ottla.client.blocking import Admin, Consumer, Producer, Worker
from tests.checks.browser.test_layout import TOO_WIDE
from tests.support.polling import wait_until

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


@pytest.fixture
def admin(cluster):
    with Admin(cluster.grpc) as admin:
        yield admin


def filled(cluster, *counts, **options):
    topic = cluster.topic(partitions=len(counts))
    with Producer(cluster.grpc) as producer:
        for partition, count in enumerate(counts):
            for number in range(count):
                value = {"order": f"{partition}/{number}"}
                producer.send(topic, value, key="ada", partition=partition, **options)
    return topic


def read_one_and_exit(cluster, topic, *, commit=(), protocol="classic"):
    settings = {"group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = confluent_kafka.Consumer(
        {"bootstrap.servers": cluster.kafka, "group.protocol": protocol, **settings}
    )
    consumer.subscribe([topic])
    wait_until(lambda: consumer.poll(0.1) is not None)
    if commit:
        consumer.commit(
            offsets=[confluent_kafka.TopicPartition(topic, *commit)], asynchronous=False
        )
    consumer.close()


@contextmanager
def open_transaction(cluster, topic):
    with Producer(
        cluster.grpc, transactional_id=f"till-{topic}", transaction_timeout_ms=600_000
    ) as producer:
        producer.begin_transaction()
        producer.send_and_wait(topic, b"undecided", timestamp_ms=1)
        yield producer
        producer.commit_transaction()


def figure(page, name):
    return page.locator(".figures div", has=page.get_by_text(name, exact=True)).locator("dd")


def test_reset_of_all_covers_the_partitions_without_a_commit(page, cluster):
    topic = filled(cluster, 5, 10, 15)
    read_one_and_exit(cluster, topic, commit=(0, 5))
    page.goto(f"/groups/{topic}")
    assert figure(page, "records behind").inner_text() == "25"

    page.locator("select[name=to]").select_option("end")
    page.get_by_role("button", name="Preview").click()
    page.get_by_text("will skip 25 records").wait_for()
    page.get_by_role("button", name="Reset offsets").click()

    figure(page, "trend").get_by_text("steady").wait_for()
    assert figure(page, "records behind").inner_text() == "0"


def name_record(page, *, partition, offset):
    form = page.locator("#skip + form")
    form.get_by_label("Partition").fill(str(partition))
    form.get_by_label("Offset").fill(str(offset))
    form.get_by_role("button", name="Show the record").click()


def test_classic_group_is_refused_a_later_record_with_a_procedure(page, cluster):
    topic = filled(cluster, 9)
    read_one_and_exit(cluster, topic, protocol="classic")
    page.goto(f"/groups/{topic}")

    name_record(page, partition=0, offset=7)

    page.get_by_role("alert").get_by_text("commit after each record").wait_for()


def test_going_back_after_a_skip_offers_no_other_record(page, cluster, admin):
    topic = filled(cluster, 2)
    admin.alter_group_offsets(topic, {(topic, 0): 0})
    page.goto(f"/groups/{topic}")
    name_record(page, partition=0, offset=0)
    page.get_by_role("button", name="Skip this record").click()
    page.get_by_text("skips the record").wait_for()

    page.go_back()
    page.reload()

    page.get_by_text("is already past offset 0").wait_for()


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_first_record_on_which_a_consumer_failed_is_skipped(page, cluster, protocol):
    topic = filled(cluster, 2)
    read_one_and_exit(cluster, topic, protocol=protocol)
    page.set_viewport_size({"width": 400, "height": 800})
    page.goto(f"/groups/{topic}")
    assert not page.locator("html, .wide").evaluate_all(TOO_WIDE)

    name_record(page, partition=0, offset=0)
    page.get_by_role("button", name="Skip this record").click()

    page.get_by_role("cell", name="0/1").wait_for()


def test_skip_is_previewed_again_if_the_group_has_moved(page, cluster, admin):
    topic = filled(cluster, 9)
    admin.alter_group_offsets(topic, {(topic, 0): 0})
    page.goto(f"/groups/{topic}")
    name_record(page, partition=0, offset=7)
    page.get_by_role("button", name="Skip this record").wait_for()
    admin.alter_group_offsets(topic, {(topic, 0): 5})

    page.get_by_role("button", name="Skip this record").click()

    page.get_by_text("what you confirmed has changed").wait_for()
    assert admin.group_offsets(topic)[topic, 0].offset == 5


def test_stuck_group_says_how_to_skip_and_its_form_ignores_no_value(page, cluster):
    topic = filled(cluster, 1, timestamp_ms=1)
    with Consumer(topic, bootstrap_servers=cluster.grpc, group_id=topic, enable_auto_commit=False):
        page.goto(f"/groups/{topic}")
        page.get_by_text("skip that record").wait_for()

    page.get_by_label("Value").fill("17")
    page.keyboard.press("Enter")

    page.get_by_text("does not apply to the earliest offset").wait_for()


def test_group_links_to_the_transaction_that_it_waits_for(page, cluster, admin):
    topic = cluster.topic()
    admin.alter_group_offsets(topic, {(topic, 0): 0})
    with open_transaction(cluster, topic):
        page.goto(f"/groups/{topic}")
        assert page.get_by_role("link", name="skip that record").count() == 0
        page.get_by_role("link", name=f"till-{topic}").click()

        page.get_by_role("row", name=f"till-{topic} Ongoing").wait_for()


def test_transaction_that_blocks_a_group_for_long_is_a_warning(page, cluster, admin):
    topic = cluster.topic()
    admin.alter_group_offsets(topic, {(topic, 0): 0})
    with open_transaction(cluster, topic):
        page.goto(f"/transactions?find={topic}")
        page.get_by_role("cell", name="blocking").wait_for(timeout=2 * LONG_OPEN_MS)

        page.goto("/")
        finding = page.get_by_role("listitem").filter(has_text=f"Group {topic} waits for it")
        finding.get_by_role("link", name="Open transaction").click()

        page.get_by_role("row", name=f"till-{topic} blocking").wait_for()


def test_purge_names_the_blocked_jobs_and_their_transaction(page, cluster):
    queue = cluster.queue()
    with open_transaction(cluster, queue.name):
        queue.send(b"a", b"b", b"c")
        page.goto(f"/queues/{queue.name}")
        assert figure(page, "status").inner_text() == "blocked"
        page.get_by_role("button", name="Purge the queue").click()
        page.get_by_role("heading", name="Purge queue").wait_for()
        page.get_by_role("link", name=f"till-{queue.name}").wait_for()
        page.get_by_role("button", name="Purge queue").click()

        page.get_by_text("Not purged: 3 jobs").wait_for()


def test_abort_spares_the_next_transaction(page, cluster):
    topic = cluster.topic()
    with open_transaction(cluster, topic) as producer:
        page.goto(f"/transactions?find={topic}")
        page.locator("summary", has_text="Abort").click()
        producer.commit_transaction()
        producer.begin_transaction()
        producer.send_and_wait(topic, b"next")

        page.get_by_role("button", name="Abort").click()

        page.get_by_text("Nothing was done").wait_for()


def test_two_dead_letters_are_resent_at_the_same_moment(page, cluster):
    queue = cluster.queue()
    queue.send(b"a", b"b")
    with Worker(queue.name, lambda _, job: job.reject("no"), bootstrap_servers=cluster.grpc):
        wait_until(lambda: queue.describe().dead == 2)
    tabs = page, page.context.new_page()
    for tab in tabs:
        tab.goto(f"/jobs?queue={queue.name}&state=dead")

    for number, tab in enumerate(tabs):
        tab.get_by_role("button", name="Send again").nth(number).click(no_wait_after=True)

    for number, tab in enumerate(tabs):
        tab.get_by_text(f"Resent 1 dead letter of queue {queue.name} ({number}).").wait_for()


def test_run_now_runs_the_job_under_the_pointer_and_names_it(page, cluster, admin):
    name = cluster.queue().name
    with Producer(cluster.grpc) as producer:
        for delay, schedule_id in enumerate(("first", "second", "third"), 3600):
            producer.send(name, b"x", delay=delay, schedule_id=schedule_id)
    page.goto(f"/jobs?queue={name}&state=scheduled")
    page.get_by_role("button", name="Run now").nth(1).hover()
    admin.cancel_jobs(name, ["scheduled:first"])
    page.get_by_text("Updates are paused").wait_for()

    page.mouse.down()
    page.mouse.up()

    page.get_by_text(f"Ended the wait of job scheduled:second of queue {name}.").wait_for()


def test_search_text_survives_refreshes_and_finds_longer_ids(page, cluster):
    name = cluster.queue().name
    with Producer(cluster.grpc) as producer:
        for schedule_id in ("inv-10", "inv-1", "other"):
            producer.send(name, b"x", delay=3600, schedule_id=schedule_id)
    page.goto(f"/jobs?queue={name}&state=scheduled")
    page.get_by_label("Find jobs").fill("inv-1")
    page.get_by_role("heading").click()
    page.get_by_text("Updates are paused").wait_for()

    page.get_by_role("button", name="Find").click()

    page.get_by_role("button", name="Run these 2 now").wait_for()
    assert page.locator("td.short a").all_inner_texts() == ["inv-1", "inv-10"]


def test_queue_without_its_topic_is_not_healthy(page, cluster, admin):
    name = cluster.queue().name
    admin.delete_topics([name])

    page.goto(f"/queues?find={name}")

    page.get_by_role("cell", name="no topic").wait_for()
