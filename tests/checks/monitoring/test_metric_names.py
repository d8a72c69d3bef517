"""The alerts and the dashboard query only metrics that brokers have. It needs no Prometheus."""

import re
import urllib.request

import pytest

from tests.checks.monitoring.prometheus import FILES

pytestmark = [pytest.mark.integration, pytest.mark.smoke]

OF_OTHER_PROCESSES = ("ottla_backup_", "ottla_connect_")


@pytest.mark.parametrize("name", ["alerts.yml", "dashboard.json"])
def test_every_queried_metric_is_on_the_page_of_a_broker(ottla_shared_broker, name):
    with urllib.request.urlopen(f"{ottla_shared_broker.http}/metrics") as response:
        offered = set(re.findall(r"^# TYPE (\w+)", response.read().decode(), re.MULTILINE))
    queried = set(re.findall(r"\b(ottla_\w+?)(?:_bucket)?\b", (FILES / name).read_text()))

    assert queried & offered
    assert [each for each in queried - offered if not each.startswith(OF_OTHER_PROCESSES)] == []
