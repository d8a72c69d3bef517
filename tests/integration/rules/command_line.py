"""The command ``ottla``, with ``--yes`` wherever it may ask."""

import asyncio
import io
import os
from contextlib import redirect_stderr, redirect_stdout

from ottla.cli.access.commands import NEW_PASSWORD
from ottla.cli.main import run
from ottla.model.acls import PatternType, Permission, word
from tests.integration.access.secured_broker import PASSWORD, USER
from tests.integration.rules.interface import Interface, RejectedError
from tests.support.commands import run_ottla


class CommandLine(Interface):
    name = "command"
    slow = frozenset({"write", "add_user"})

    async def start(self):
        self._profile = self.site.directory / "profile.toml"
        self._profile.touch(0o600)
        self._profile.write_text(
            f'bootstrap_servers = "{self.site.address}"\n'
            f'username = "{USER}"\npassword = "{PASSWORD}"\n'
        )

    async def run(self, *words):
        """Run a command in this process, and return its output."""
        printed = io.TextIOWrapper(io.BytesIO(), write_through=True)
        with redirect_stdout(printed), redirect_stderr(printed):
            status = await asyncio.to_thread(run, self._arguments(words))
        return _checked(status, printed.buffer.getvalue().decode())

    async def run_process(self, *words, **options):
        """Run a command that reads its input or environment, or that handles signals."""
        done = await asyncio.to_thread(run_ottla, *self._arguments(words), status=None, **options)
        return _checked(done.returncode, done.stdout + done.stderr)

    def _arguments(self, words):
        return ["--profile", str(self._profile), *map(str, words)]

    async def create_topic(self, name, *, replicas):
        await self.run("topic", "create", name, f"--replication-factor={replicas}")

    async def create_topic_with_configs(self, name, configs):
        options = (f"--config={key}={value}" for key, value in configs.items())
        await self.run("topic", "create", name, *options)

    async def set_topic_config(self, topic, key, value):
        await self.run("topic", "alter", topic, f"--config={key}={value}", "--yes")

    async def set_default(self, key, value):
        await self.run("cluster", "config", "set", f"{key}={value}", "--yes")

    async def add_partitions(self, topic, total):
        await self.run("topic", "alter", topic, f"--partitions={total}", "--yes")

    async def delete_topic(self, topic):
        await self.run("topic", "delete", topic, "--yes")

    async def write(self, topic, key, value):
        if value is None:
            options, line = ["--delete-keys"], key
        elif key is None:
            options, line = [], value
        else:
            options, line = ["--key-separator=|"], f"{key}|{value}"
        await self.run_process("produce", topic, *options, input=f"{line}\n")

    async def add_acl(self, acl):
        await self.run(
            *("acl", "add", acl.principal, word(acl.operation), f"--host={acl.host}"),
            f"--{word(acl.resource_type)}={acl.name}",
            *["--prefix"] * (acl.pattern_type is PatternType.PREFIXED),
            *["--deny"] * (acl.permission is Permission.DENY),
        )

    async def test_access(self, topic):
        await self.run("acl", "test", USER, "read", f"--topic={topic}")

    async def set_quota(self, user, key, value):
        await self.run("quota", "set", user, f"{key}={value}")

    async def add_user(self, name):
        await self.run_process("user", "add", name, env={**os.environ, NEW_PASSWORD: PASSWORD})

    async def delete_user(self, name):
        await self.run("user", "remove", name, "--yes")


def _checked(status, output):
    if status:
        raise RejectedError(output)
    return output
