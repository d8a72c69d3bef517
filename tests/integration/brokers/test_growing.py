"""A cluster grows from one broker and replaces its brokers while clients keep running."""

import pytest

from ottla.client import ConfigChange, ConfigOperation, ConfigResource, NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.advice.user import eventually, running
from tests.integration.brokers.growing import GrowingCluster, grow_and_replace

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(600)]

SPARE = 3
"""The broker that is not a voter."""


@pytest.mark.faults  # bounds the clients' pauses, so no other test may run beside it
def test_one_broker_becomes_three_five_and_three_others_under_load(tmp_path, record_property):
    with GrowingCluster(tmp_path) as cluster:
        cluster.brokers[0].start()

        account = grow_and_replace(cluster, cluster.start_load())

    record_property("account", account)


def test_drain_continues_after_its_command_and_the_controller_have_died(tmp_path):
    throttle = "follower.replication.throttled.rate"

    def drained_replicas():
        (topic,) = admin.describe_topics(["web"])
        return sum(SPARE in partition.replicas for partition in topic.partitions)

    with (
        ClusterProcesses(size=4, data_directory=tmp_path) as cluster,
        Admin(cluster.bootstrap) as admin,
    ):
        admin.create_topics([NewTopic("web", partitions=24, replication_factor=2)])
        with Producer(cluster.bootstrap) as producer:
            for number in range(24):
                producer.send("web", b"x" * 500_000, partition=number)
        admin.alter_configs({ConfigResource.all_brokers(): [ConfigChange(throttle, "1")]})
        drain = ("cluster", "drain", SPARE, "--yes", "--at-once", 1)
        with running("--bootstrap", cluster.bootstrap, *drain) as command:
            eventually(lambda: admin.describe_moves().moves)
            command.kill()

        controller = cluster.brokers[admin.describe_cluster().controller_id]
        controller.kill()
        controller.start()
        assert drained_replicas() > 1
        unset = ConfigChange(throttle, operation=ConfigOperation.DELETE)
        admin.alter_configs({ConfigResource.all_brokers(): [unset]})

        eventually(lambda: not admin.describe_moves().goals)
        assert drained_replicas() == 0
