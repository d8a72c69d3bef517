"""A bundle states why it lacks a broker's log."""

from ottla.cli.doctor.broker_logs import fetch_logs
from ottla.client.admin.admin import Admin
from tests.client.conftest import trio  # noqa: F401 -- a fixture


async def test_brokers_that_are_down_are_listed_with_the_reason(trio):  # noqa: F811
    async with Admin(trio.bootstrap) as admin:
        cluster = await admin.describe_cluster()
        await trio.brokers[2].stop()

        logs = await fetch_logs(admin, cluster)

    assert str(cluster.brokers[2].address) in logs[3].missing_because
