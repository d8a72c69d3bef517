"""Runs commands as a script does, without a terminal, against a broker in this process."""

import asyncio

from ottla.cli.main import run
from ottla.client.admin.queue_creation import own_configs
from ottla.model.administration import ConfigResource
from tests.support.commands import OTTLA


class Script:
    def __init__(self, cluster, capfd):
        self.cluster, self.admin, self._capfd = cluster, cluster.admin, capfd

    async def run(self, command, status=0):
        """Return what the command prints."""
        words = ["--bootstrap", self.cluster.address, *command.split()]
        self._capfd.readouterr()
        if command.startswith("produce"):  # It handles signals, which only a main thread can.
            ended = await (await asyncio.create_subprocess_exec(*OTTLA, *words)).wait()
        else:
            ended = await asyncio.to_thread(run, words)
        printed = "".join(self._capfd.readouterr())
        assert ended == status, printed
        return printed

    async def stopped(self, command):
        """Return the output of a command that needs ``--yes``."""
        printed = await self.run(command, status=1)
        assert "add --yes" in printed, printed
        return printed

    async def settings(self, topic):
        return await own_configs(self.admin, ConfigResource.topic(topic))
