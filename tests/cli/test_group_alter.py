"""``ottla group alter`` changes the settings of a group, which need not exist."""

import asyncio

import pytest

from ottla.cli.main import run
from ottla.client.admin.queue_creation import own_configs
from ottla.model.administration import ConfigResource
from tests.tools.backup.world import World


@pytest.mark.extended
async def test_alter_sets_valid_settings_and_rejects_others(capfd):
    async def alter(*words):
        words = ["group", "alter", "billing", *words, "--bootstrap", cluster.address]
        return await asyncio.to_thread(run, words), "".join(capfd.readouterr())

    world = World()
    async with world.stack:
        cluster = await world.start()
        for words, expected, text in [
            (("--config", "consumer.session.timeout.ms=50000"), 0, "altered group billing"),
            (("--config", "consumer.session.timeout.ms=soon"), 1, "soon"),
            ((), 2, "specify a setting with --config"),
        ]:
            status, printed = await alter(*words)
            assert (status, text in printed) == (expected, True), printed

        stored = await own_configs(cluster.admin, ConfigResource.group("billing"))
    assert stored == {"consumer.session.timeout.ms": "50000"}
