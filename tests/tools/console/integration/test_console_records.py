"""The console finds records, says what became of their transactions, and sends them again."""

import html
import json
import os
import re
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote

import pytest

from ottla.client.blocking import Producer
from ottla.testing.sandbox import OttlaBroker
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]


@pytest.fixture
def browser(ottla_shared_broker: OttlaBroker) -> Browser:
    return Browser(ottla_shared_broker.http)


@pytest.fixture
def orders(ottla_shared_broker: OttlaBroker) -> str:
    """A topic with 300 orders."""
    topic = ottla_shared_broker.topic()
    with Producer(ottla_shared_broker.grpc) as producer:
        for number in range(300):
            producer.send(
                topic,
                json.dumps({"order": {"id": number}, "note": "it's $HOME"}).encode(),
                key=f"customer-{number % 100}".encode(),
                headers=[("shop", b"north" if number % 2 else b"south")],
            )
    return topic


def offsets(page: str) -> list[int]:
    return [int(offset) for offset in re.findall(r"/records/0/(\d+)\"", page)]


@pytest.mark.parametrize(
    ("asked", "found"),
    [
        ("key=customer-7", [207, 107, 7]),
        ("field=order.id=207", [207]),
        ("key=customer-7&header=shop=south", []),
        ("key=customer-7&header=shop=north&find=note&field=order.id=7", [7]),
        ("key=customer-7&from=100", [107, 207]),
    ],
)
def test_records_are_filtered(browser: Browser, orders: str, asked: str, found: list[int]) -> None:
    assert offsets(browser.get(f"/topics/{orders}/records?{asked}").raw) == found


def test_command_on_the_page_reads_what_it_shows(browser: Browser, orders: str) -> None:
    note = quote("IT'S $home")
    page = browser.get(f"/topics/{orders}/records?find={note}&key=customer-7&until=0s").raw
    command = re.search(r"<code>(ottla .*?)</code>", page)
    assert command is not None

    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    result = subprocess.run(
        html.unescape(command[1]),
        shell=True,
        capture_output=True,
        env=environment,
        check=True,
        timeout=60,
    )

    found = [json.loads(line)["order"]["id"] for line in result.stdout.splitlines()]
    assert found == [7, 107, 207]


def test_only_newer_records_follow(browser: Browser, orders: str) -> None:
    assert offsets(browser.get(f"/topics/{orders}/records?after=0:297").raw) == [299, 298, 297]


def test_value_is_downloaded_as_it_was_sent(browser: Browser, ottla_topic: str) -> None:
    browser.post(f"/topics/{ottla_topic}/records", value="<b>größer</b>", headers="a=1\nb = 2")

    assert browser.get(f"/topics/{ottla_topic}/records/0/0/value").raw == "<b>größer</b>"
    assert "header a 1 header b 2" in browser.get(f"/topics/{ottla_topic}/records/0/0").text


def test_record_is_sent_again_when_that_is_confirmed(
    browser: Browser, orders: str, ottla_topic: str
) -> None:
    again = f"/topics/{orders}/records/0/7/again"

    assert f"Send to {ottla_topic}" in browser.get(f"{again}?to={ottla_topic}").text
    assert "There are no records." in browser.get(f"/topics/{ottla_topic}/records").text

    browser.post(again, to=ottla_topic)
    assert "customer-7" in browser.get(f"/topics/{ottla_topic}/records/0/0").text


def test_transactions_of_records_are_named(
    browser: Browser, ottla_shared_broker: OttlaBroker, ottla_topic: str
) -> None:
    with Producer(ottla_shared_broker.grpc, transactional_id=ottla_topic) as producer:
        with producer.transaction():
            producer.send(ottla_topic, b"committed")
        producer.begin_transaction()
        producer.send(ottla_topic, b"taken back").result()
        producer.abort_transaction()
        producer.begin_transaction()
        producer.send(ottla_topic, b"under way").result()

        every = browser.get(f"/topics/{ottla_topic}/records?uncommitted=1").text
        certain = browser.get(f"/topics/{ottla_topic}/records").text
        producer.abort_transaction()

    assert re.findall(r"\d (open|aborted)\b", every) == ["open", "aborted"]
    assert ("committed" in every, "taken back" in every, "under way" in every) == (True,) * 3
    assert ("taken back" in certain, "under way" in certain) == (False, False)
