"""Builds and runs the programs in ``examples/pubsub``."""

import asyncio
import os
import shutil
import subprocess
import sys
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.repository import ROOT

LANGUAGES = {
    # The tool that is needed, the command that builds, and the command that runs.
    "go": ("go", "./build.sh", "./example"),
    "node": ("npm", "npm install", "node main.mjs"),
    "java": (
        "mvn",
        "mvn -q -B compile dependency:copy-dependencies",
        "java -XX:TieredStopAtLevel=1 -cp target/classes:target/dependency/* Main",
    ),
}


class Example(NamedTuple):
    """A program that has been built."""

    language: str
    directory: Path


def build(language, copy):
    """Build a copy of an example in an empty directory."""
    tool, command, _ = LANGUAGES[language]
    if shutil.which(tool) is None:
        pytest.skip(f"{tool} is not installed")
    directory = Path("examples", "pubsub", language)
    for each in ("proto", directory):
        shutil.copytree(ROOT / each, copy / each)
    environment = {**os.environ, "PROTOC": f"{sys.executable} -m grpc_tools.protoc"}
    subprocess.run(command.split(), cwd=copy / directory, env=environment, check=True)
    return Example(language, copy / directory)


class Run:
    """A running example, and the numbers that it has printed."""

    def __init__(self, process):
        self.numbers = []
        self.input = process.stdin
        self.ended = asyncio.create_task(self._follow(process))

    def send(self, numbers):
        self.input.write("".join(f"{each}\n" for each in numbers).encode())

    async def finish(self):
        """End the input, and return the exit status."""
        self.input.close()
        return await self.ended

    async def _follow(self, process):
        async for line in process.stdout:
            self.numbers.append(int(line.split()[1]))
        return await process.wait()


@asynccontextmanager
async def running(example, ports, command, topic):
    """Run one of an example's commands, with these ports of this machine as its addresses."""
    process = await asyncio.create_subprocess_exec(
        *LANGUAGES[example.language][2].split(),
        *(",".join(f"127.0.0.1:{port}" for port in ports), command, topic),
        cwd=example.directory,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    run = Run(process)
    try:
        yield run
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await run.finish()
