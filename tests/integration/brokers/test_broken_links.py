"""What an operator learns, and may rely on, while brokers cannot reach each other."""

import pytest

from ottla.client import Admin, NewTopic, Producer
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.tools.health.checks import examine
from ottla.tools.health.collect import Collector
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.slow]


async def test_doctor_names_why_followers_cannot_use_the_replication_port():
    settings = {"grpc.replication.listen": "127.0.0.2:0"}  # Followers call 127.0.0.1.
    with ClusterProcesses(settings=settings) as cluster:
        async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            await admin.create_topics([NewTopic("orders", 1)])
            await producer.send_and_wait("orders", b"3 apples")
            found = []

            async def is_reported():
                findings = examine(await Collector(admin).collect())
                found.extend(each for each in findings if each.check == "replication links")
                return found

            await until(is_reported, interval_s=1)

    assert "cannot use the replication port" in found[0].problem
    assert "127.0.0.1" in found[0].problem


async def test_change_of_a_password_returns_only_when_a_silent_broker_is_fenced():
    with ClusterProcesses() as cluster:
        async with Admin(cluster.bootstrap) as admin:
            controller_id = (await admin.describe_cluster()).controller_id
        silent_id = (controller_id + 1) % 3
        async with Admin(cluster.brokers[controller_id].grpc_address) as admin:
            cluster.brokers[silent_id].pause()
            try:
                await admin.set_password("ann", "correct horse")
                brokers = (await admin.describe_cluster()).brokers
            finally:
                cluster.brokers[silent_id].resume()

    assert [each.broker_id for each in brokers if each.is_fenced] == [silent_id]
