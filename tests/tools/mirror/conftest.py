"""A fake source, a broker in this process, and mirrors between them."""

import asyncio
from contextlib import asynccontextmanager, suppress

import pytest

from ottla.cli.main import run
from ottla.tools.mirror.promotion import promote
from ottla.tools.mirror.running import Mirror
from ottla.tools.mirror.settings import Selection
from ottla.tools.mirror.survey import survey
from ottla.tools.mirror.target import Target
from tests.support.polling import until
from tests.tools.backup.world import World
from tests.tools.mirror.fake_source import FakeSource


class Move:
    def __init__(self, world, new):
        self.world, self.new, self.old = world, new, FakeSource()
        self.target, self.warnings = Target(new.admin), []

    @asynccontextmanager
    async def mirror(self, selection=None, **more):
        mirror = Mirror(
            self.target, self.old, selection or Selection(), warn=self.warnings.append, **more
        )
        task = asyncio.create_task(mirror.run())
        try:
            yield mirror
        finally:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task

    async def copies(self):
        return {name: its for name, its in (await self.target.topics(bool)).items() if its}

    async def records(self, topic, partition=0):
        return [(each.offset, each.value) for each in await self.new.records(topic, partition)]

    async def caught_up(self, *topics):
        async def is_equal():
            wanted = {
                place.partition: log.bounds.stable_end
                for name in topics
                for place, log in zip(cluster.topics[name].places, self.old.logs[name], strict=True)
            }
            return {p: its.stop for p, its in (await self.target.bounds(wanted)).items()} == wanted

        cluster = await self.old.describe()
        await until(is_equal, lambda: self.warnings, interval_s=0.01)

    async def copy(self, *topics):
        async with self.mirror():
            await self.caught_up(*topics)

    async def warned(self, words):
        await until(lambda: any(words in each for each in self.warnings), lambda: self.warnings)

    async def status(self, topic):
        (found,) = (await survey(self.target, self.old, [(await self.copies())[topic]])).topics
        return found

    async def promote(self, **options):
        copies = list((await self.copies()).values())
        options = {"warn": self.warnings.append, "standstill_s": 0, **options}
        return await promote(self.target, self.old, copies, **options)

    async def ottla(self, *words, status=0):
        words = [*words, "--bootstrap", self.new.address]
        assert await asyncio.to_thread(run, words) == status

    async def committed(self, group):
        offsets = await self.new.admin.group_offsets(group)
        return {partition.topic: each.offset for partition, each in offsets.items()}


@pytest.fixture
async def move():
    world = World()
    async with world.stack:
        yield Move(world, await world.start())
