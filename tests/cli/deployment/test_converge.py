"""However a cluster grows, it ends with the voters, replicas and minimum that its size allows."""

import asyncio
from contextlib import ExitStack

import pytest

from ottla.cli.deployment import plan as plans
from ottla.cli.deployment.converge import converge
from ottla.client import Admin, ConfigChange, ConfigResource, NewTopic, TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.forked_brokers import launch
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

MINIMUM = "min.insync.replicas"
ALONE = {"voters": 1, "replicas": {1}, "minimum": {1}}
PAIR = {"voters": 1, "replicas": {2}, "minimum": {1}}
REDUNDANT = {"voters": 3, "replicas": {3}, "minimum": {2}}


class Servers(ExitStack):
    """Each has one real broker, with the id that its plan gives it."""

    def __init__(self, directory):
        super().__init__()
        self.directory, self.brokers = directory, []

    @property
    def plan(self):
        names = [f"server-{number}" for number in range(len(self.brokers))]
        return plans.new_plan("prod", names, now_ms=0).cluster

    def start_another(self):
        settings = [f"node.id={100 * (len(self.brokers) + 1)}", "offsets.topic.num.partitions=1"]
        if self.brokers:
            settings.append(f"controller.quorum.bootstrap.servers={self.brokers[0].grpc_address}")
        broker = BrokerProcess(
            data_directory=self.directory,
            subcommand=("broker",),
            arguments=[word for each in settings for word in ("--set", each)],
            launcher=launch,
        )
        self.brokers.append(self.enter_context(broker))


@pytest.fixture
def servers(tmp_path):
    with Servers(tmp_path) as servers:
        servers.start_another()
        yield servers


@pytest.fixture
async def admin(servers):
    async with Admin(servers.brokers[0].grpc_address) as admin:
        await admin.create_topics([NewTopic("old")])
        await admin.alter_group_offsets("billing", {TopicPartition("old", 0): 0})
        yield admin


async def redundancy(admin, servers):
    """Describe an old topic, an internal one, and one that is created now."""
    names = ["old", CONSUMER_OFFSETS, f"new-{len(servers.brokers)}"]
    await admin.create_topics([NewTopic(names[-1])])
    topics = await admin.describe_topics(names)
    settings = await admin.describe_configs(map(ConfigResource.topic, names), keys=[MINIMUM])
    return {
        "voters": sum(node.is_voter for node in (await admin.describe_quorum()).nodes),
        "replicas": {len(each.replicas) for topic in topics for each in topic.partitions},
        "minimum": {int(entry.value) for (entry,) in settings.values()},
    }


@pytest.mark.extended
async def test_each_installed_server_adds_the_redundancy_that_it_allows(admin, servers):
    found = [await redundancy(admin, servers)]
    for _ in range(3):
        servers.start_another()
        await converge(admin, servers.plan, is_joining=True)
        found.append(await redundancy(admin, servers))

    assert found == [ALONE, PAIR, REDUNDANT, REDUNDANT]


async def test_repeated_installation_finishes_a_growth_that_was_interrupted(admin, servers):
    for _ in range(2):
        servers.start_another()
    first_step = ConfigChange("default.replication.factor", "3")
    await admin.alter_configs({ConfigResource.all_brokers(): [first_step]})

    await converge(admin, servers.plan, is_joining=True)

    assert await redundancy(admin, servers) == REDUNDANT


@pytest.mark.extended
async def test_cluster_grow_ends_with_the_same_redundancy(admin, servers):
    for _ in range(2):
        servers.start_another()
    bootstrap = f"--bootstrap={servers.brokers[0].grpc_address}"

    await asyncio.to_thread(run_ottla, bootstrap, "cluster", "grow", "--yes")

    assert await redundancy(admin, servers) == REDUNDANT
