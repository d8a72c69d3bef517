"""A source cluster with the topic ``web``, and a directory for its backups."""

import pytest

from tests.tools.backup.world import World


@pytest.fixture
async def world():
    world = World()
    async with world.stack:
        yield world
        world.disk.resume()


@pytest.fixture
async def source(world):
    cluster = await world.start()
    await cluster.create("web", 2)
    return cluster
