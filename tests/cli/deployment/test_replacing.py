"""``install --replace`` brings a server back, whenever systemd happens to retry its service."""

import pytest

from ottla.cli.deployment.layout import HTTP_PORT
from ottla.cli.deployment.waiting import server_problem
from ottla.cli.main import run
from ottla.cli.server.probes import why_unhealthy
from ottla.common.config.addresses import Address
from tests.cli.deployment.servers import local_servers
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]


def test_server_is_replaced_although_its_service_starts_during_the_trial(tmp_path):
    with local_servers(tmp_path, 3) as servers:
        first, lost, third = servers
        assert run(["server", "plan", "prod", *(each.name for each in servers), "--brokers=2"]) == 0
        first.install("--new")
        lost.install()
        third.install()
        assert run(["--profile=prod", "topic", "create", "orders", "--partitions=6"]) == 0
        lost.wipe()

        def start_as_systemd_does():
            lost.start()
            second_broker = Address(lost.name, HTTP_PORT + 1)
            wait_until(lambda: why_unhealthy(second_broker, synced=False) is None, timeout_s=60)

        lost.during_trial = start_as_systemd_does

        lost.install("--replace")

        assert server_problem(lost.layout.installed(), lost.layout, synced=True) is None
