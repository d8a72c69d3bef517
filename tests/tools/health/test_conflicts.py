"""The doctor reports settings that conflict with a default from a broker's configuration."""

import pytest

from ottla.client import ConfigChange, ConfigResource
from ottla.client.blocking import Admin
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from tests.integration.advice.conftest import user  # noqa: F401
from tests.integration.advice.user import eventually
from tests.tools.backup.test_troubled_cluster import broker_with, send
from tests.tools.health.test_checks import SOUND, only


def test_conflict_on_one_broker_is_found():
    key = "log.cleaner.min.compaction.lag.ms"
    facts = replace(
        SOUND,
        own_settings={ConfigResource.topic("web"): {"max.compaction.lag.ms": "5"}},
        broker_settings={0: {key: "5"}, 1: {key: "6"}},
    )

    assert only(facts).problem.startswith(
        "With the defaults of broker 1, min.compaction.lag.ms (6)"
    )


@pytest.mark.integration
@pytest.mark.slow
def test_conflicts_after_a_restart_with_other_defaults_are_found(user, tmp_path):  # noqa: F811
    settings = {
        "archive.location": f"{tmp_path}/store",
        "log.remote.storage.enable": "true",
        "log.local.retention.ms": "1000",
        "log.retention.check.interval.ms": "200",
    }
    with broker_with(settings, tmp_path / "data") as broker:
        user.connect_to(broker.grpc_address)
        user.run("topic", "create", "archived", "--partitions=1")
        user.run("topic", "create", "enabled", "--config=remote.storage.enable=true")
        user.run("topic", "create", "unaffected")
        send(broker.grpc_address, "archived", b"old")
        with Admin(broker.grpc_address) as admin:
            admin.alter_group_offsets("slow", {TopicPartition("archived", 0): 1})
            change = ConfigChange("consumer.heartbeat.interval.ms", "15000")
            admin.alter_configs({ConfigResource.group("slow"): [change]})
        eventually(lambda: not list(tmp_path.rglob(f"archived-0/{0:020}.log")))
        assert "With the defaults" not in user.run("doctor", status=None)
    settings |= {"log.cleanup.policy": "compact", "group.consumer.session.timeout.ms": "10000"}
    with broker_with(settings, tmp_path / "data") as broker:
        user.connect_to(broker.grpc_address)
        printed = user.run("doctor", "--json", status=1)

    assert "topic 'archived' cannot be compacted (by log.cleanup.policy)" in printed
    assert "also conflict in topic enabled, group slow." in printed
