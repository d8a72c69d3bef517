"""What people come for is done in a browser: a record, a group that stopped, a full disk."""

import os

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import BrokerProcess
from tests.checks.browser.test_readers import name_record
from tests.support.small_disk import SmallDisk

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


def test_record_of_a_customer_is_found(page, cluster):
    topic = cluster.topic(partitions=3)
    with Producer(cluster.grpc) as producer:
        for number in range(5000):
            producer.send(topic, b'{"customer": {"id": %d}, "order": %d}' % (number, number + 1))
    page.goto(f"/topics/{topic}/records")
    page.get_by_label("From").fill("1h")
    page.get_by_label("JSON field").fill("customer.id=171")
    page.keyboard.press("Enter")
    page.get_by_text("5,000 of 5,000 offsets searched").wait_for()
    page.locator("#rows a").click()

    page.locator(".code", has_text='"order": 172').wait_for()


def test_record_that_stopped_a_group_is_found_and_skipped_alone(page, cluster):
    topic = cluster.topic(partitions=2)
    with Producer(cluster.grpc) as producer:
        sent = producer.send_and_wait(topic, b"{}", partition=0)
        producer.send(topic, b"not JSON", partition=1, timestamp_ms=sent.timestamp_ms + 1)
    with Admin(cluster.grpc) as admin:
        admin.alter_group_offsets("stopped", {(topic, 0): 0, (topic, 1): 0})
        page.goto("/groups/stopped")
        name_record(page, partition=1, offset=0)
        page.get_by_role("heading", name="Skip this record").wait_for()
        page.get_by_role("cell", name="not JSON").wait_for()
        page.get_by_role("button", name="Skip this record").click()
        page.get_by_text(f"skips the record at offset 0 of {topic}-1").wait_for()

        committed = admin.group_offsets("stopped")
    assert [committed[topic, partition].offset for partition in (0, 1)] == [0, 1]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount a disk of a chosen size")
def test_full_disk_is_freed(page, tmp_path, request):
    disk = SmallDisk(tmp_path / "disk")
    request.addfinalizer(disk.unmount)
    with (
        BrokerProcess(data_directory=disk.directory / "data") as broker,
        Producer(broker.grpc_address) as producer,
    ):
        with Admin(broker.grpc_address) as admin:
            configs = {"file.delete.delay.ms": "0"}
            admin.create_topics([NewTopic("debug", configs=configs)])
        producer.send_and_wait("accounts", b"x")
        sent = [producer.send("debug", bytes(500_000)) for _ in range(36)]
        sent[20].result()
        page.goto(broker.http_url)
        page.get_by_role("alert").get_by_text("is full").wait_for()
        page.get_by_role("link", name="Largest topics").click()
        page.wait_for_url("**sort=-size")
        page.locator("td.name a").first.click()
        page.get_by_role("link", name="Settings").click()
        page.get_by_role("button", name="Empty…").click()
        page.get_by_label("name to confirm").fill("debug")
        page.keyboard.press("Enter")
        page.get_by_text("The records of debug were deleted.").wait_for()

        assert sent[-1].result(timeout_s=40).offset == 35
