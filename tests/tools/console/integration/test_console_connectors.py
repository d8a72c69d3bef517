"""The connectors' pages show and change the connectors of a real worker of Kafka Connect."""

import re

import pytest

from ottla.testing.broker_process import BrokerProcess
from ottla.tools.connect.worker_client import WorkerClient
from tests.streams.conftest import connect  # noqa: F401 -- a fixture
from tests.support.polling import wait_until
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(300)]


@pytest.fixture(scope="module")
def browser(connect):  # noqa: F811
    for name in ("heart beats", "team/a"):
        WorkerClient(connect.url).create_stopped(
            name,
            {
                "connector.class": "org.apache.kafka.connect.mirror.MirrorHeartbeatConnector",
                "source.cluster.alias": "here",
                "target.cluster.bootstrap.servers": connect.broker.kafka_address,
            },
        )
    setting = f"http.console.connect.worker={connect.url}"
    with BrokerProcess(arguments=["--set", setting]) as broker:
        yield Browser(broker.http_url)


def link_to(browser, name):
    wait_until(lambda: f"{name} source stopped" in browser.get("/connectors").text)
    return re.search(f'href="([^"]*)">{name}<', browser.get("/connectors").raw)[1]


def test_stopped_connector_is_resumed_paused_and_restarted(browser):
    link = link_to(browser, "heart beats")

    for action, state in (("resume", "running"), ("pause", "paused"), ("restart", "paused")):
        page = browser.get(link)
        assert f'value="{action}"' in page.raw
        done = browser.confirm("/connectors", page, action=action)
        assert "The connector heart beats was " in done.text
        wait_until(lambda state=state: f"connector {state}" in browser.get(link).text)


def test_connector_with_a_slash_has_a_page_that_says_why_it_cannot_be_changed(browser):
    page = browser.get(link_to(browser, "team/a"))

    assert "connector stopped" in page.text
    assert "cannot be checked or changed" in page.text
    assert browser.confirm("/connectors", page, action="resume").status == 400
