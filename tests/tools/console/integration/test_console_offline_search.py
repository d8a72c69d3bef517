"""A search names a partition that is offline, and lists its records once it is back."""

import html
import re

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.sandbox import OttlaCluster
from tests.support.polling import wait_until
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.faults, pytest.mark.integration, pytest.mark.timeout(240)]

EVERY = [(partition, offset) for partition in range(3) for offset in range(70)]


@pytest.fixture(scope="module")
def cluster():
    with OttlaCluster(3) as running:
        with Admin(running.grpc) as admin:
            admin.create_topics([NewTopic("events", partitions=3, replication_factor=1)])
        with Producer(running.grpc) as producer:
            for partition, _ in EVERY:
                producer.send("events", b"needle", partition=partition)
        yield running


def places(page):
    found = re.findall(r'data-open href="[^"]*/(\d+)/(\d+)"', page.raw)
    return [(int(partition), int(offset)) for partition, offset in found]


def link(page, pattern=r'rel="next" href="([^"]*)"'):
    found = re.search(pattern, page.raw)
    return found and html.unescape(found[1])


def to_the_end(browser, path):
    listed = []
    while path:
        page = browser.get(path)
        listed, path = listed + places(page), link(page)
    return listed, page


@pytest.mark.parametrize(("begin", "pages_before"), [("", 0), ("", 1), ("start", 1)])
def test_search_continues_in_a_partition_that_was_offline(cluster, begin, pages_before):
    victim = cluster.leader_of("events", 2)
    browser = Browser(cluster.leader_of("events", 0).http)
    first = path = f"/topics/events/records?find=needle&from={begin}"
    listed = []
    for _ in range(pages_before):
        page = browser.get(path)
        listed, path = places(page), link(page)

    victim.kill()
    wait_until(lambda: "events-2 are not shown" in browser.get(first).text, timeout_s=60)
    available, last = to_the_end(browser, path)
    assert ("At least" in last.text, "in the available partitions" in last.text) == (True, True)
    download = browser.get("/topics/events/records.csv")
    assert (download.status >= 400, "events-2" in download.text) == (True, True)

    cluster.heal()
    wait_until(lambda: "are not shown" not in browser.get(first).text, timeout_s=60)
    rest, last = to_the_end(browser, link(last, r'href="([^"]*)" data-retry'))

    assert sorted(listed + available + rest) == EVERY
    assert ">210 records match." in last.raw
