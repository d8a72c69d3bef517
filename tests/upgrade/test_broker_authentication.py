"""A released cluster with rules and no certificates gets authentication without an outage."""

import grpc
import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.model.metadata_levels import ACCESS_CONTROL
from ottla.security.broker_secret import create_secret_file
from tests.upgrade.release import RELEASES
from tests.upgrade.versions import NEW, Version, cluster_of, wait_in_sync

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(900)]

WITHOUT_SECRET = [each for each in RELEASES if each.metadata_level == ACCESS_CONTROL]


def restart_each(cluster, setting):
    """Restart the brokers on this version with one more setting; write while each is down."""
    for broker in cluster.brokers:
        assert broker.stop(timeout_s=60) == 0
        with Producer(cluster.bootstrap) as producer:
            for partition in range(3):
                producer.send_and_wait("orders", b"x", partition=partition)
        broker.launcher = NEW.launch
        broker.arguments = [*broker.arguments, "--set", setting]
        broker.start()
        wait_in_sync(cluster)


def is_exposed(broker):
    with grpc.insecure_channel(broker.grpc_address) as channel:
        try:
            channel.unary_unary("/ottla.v1.Controller/Submit")(b"", timeout=60)
        except grpc.RpcError as error:
            return error.code() is not grpc.StatusCode.PERMISSION_DENIED
    return True


@pytest.mark.parametrize("release", WITHOUT_SECRET, indirect=True, ids=str)
def test_two_rounds_of_restarts_close_the_calls_between_brokers(release, tmp_path):
    create_secret_file(tmp_path / "secret")
    with cluster_of(Version.of(release), release, 3, tmp_path) as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic("orders", 3)])

        restart_each(cluster, f"inter.broker.secret.location={tmp_path / 'secret'}")
        assert all(map(is_exposed, cluster.brokers))
        restart_each(cluster, "inter.broker.authentication.required=true")

        assert not any(map(is_exposed, cluster.brokers))
