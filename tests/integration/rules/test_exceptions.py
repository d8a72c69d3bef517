"""The guard of ``min.insync.replicas`` hinders neither a topic that grows nor a restored one."""

import pytest

from ottla.client import NewTopic
from ottla.client.errors import PartialFailureError
from ottla.common.config.brokers.setting_rules import MIN_INSYNC
from ottla.common.config.topic_settings import RESTORE_INCOMPLETE
from tests.support.commands import run_ottla
from tests.tools.backup.world import World


async def test_restored_topic_keeps_the_minimum_of_a_larger_cluster():
    world = World()
    async with world.stack:
        admin = (await world.start()).admin
        restored = NewTopic("restored", configs={MIN_INSYNC: "2", RESTORE_INCOMPLETE.key: "true"})

        with pytest.raises(PartialFailureError, match="topic new has 1 replica"):
            await admin.create_topics([NewTopic("new", configs={MIN_INSYNC: "2"}), restored])

        assert await admin.list_topics() == ["restored"]


@pytest.mark.slow
@pytest.mark.integration
def test_command_raises_the_replicas_and_their_minimum_together(ottla_cluster):
    def ottla(words, **options):
        return run_ottla("--bootstrap", ottla_cluster.brokers[0].grpc, *words.split(), **options)

    ottla("topic create web --partitions 1 --replication-factor 1")
    alter = "topic alter web --yes --replication-factor 2 --config min.insync.replicas="

    assert "cannot be 3" in ottla(f"{alter}3", status=1).stderr
    ottla(f"{alter}2")
    assert "min.insync.replicas\t2" in ottla("topic describe web").stdout
