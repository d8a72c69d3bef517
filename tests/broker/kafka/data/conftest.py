"""The data APIs in front of a world, for each test."""

from collections.abc import AsyncIterator

import pytest

from tests.broker.kafka.data.server import DataServer
from tests.cluster.world import World


@pytest.fixture
async def kafka_server() -> AsyncIterator[DataServer]:
    """Hosted partitions on a simulated disk, with the topic ``web`` of two partitions."""
    world = World()
    await world.start()
    await world.create_topic("web", partitions=2)
    yield DataServer(world)
    await world.stop()
