"""A broker's child process, on the event loop that brokers use."""

import asyncio
import os
import signal
import socket
import subprocess
import sys

import pytest
import uvloop

from ottla.common.runtime.child_process import NICENESS, ChildProcess
from tests.support import polling

START_WITH_A_FORK_HANDLER = """
import os, uvloop
from ottla.common.runtime.child_process import ChildProcess

async def main():
    os.register_at_fork(before=lambda: print("forked"))
    child = await ChildProcess.start(["true"])
    await child.kill(wait_s=10)

uvloop.run(main())
"""


def test_child_has_a_lower_priority_from_its_start():
    async def niceness():
        child = await ChildProcess.start(["cat"])
        found = os.getpriority(os.PRIO_PROCESS, child.pid)
        await child.kill(wait_s=10)
        return found

    assert uvloop.run(niceness()) == min(os.nice(0) + NICENESS, 19)


def test_child_reads_and_writes_lines_until_it_is_killed():
    async def talk():
        child = await ChildProcess.start(["cat"])
        child.send(b"one\n")
        line = await child.read_line()
        await child.kill(wait_s=10)
        return line, child.returncode

    assert uvloop.run(talk()) == (b"one\n", -signal.SIGKILL)


def test_sending_to_a_child_that_has_exited_is_no_error():
    async def talk():
        child = await ChildProcess.start(["true"])
        lines = []
        for _ in range(5):
            child.send(b"anybody?\n")
            lines.append(await child.read_line())
        await child.kill(wait_s=10)
        child.send(b"anybody?\n")
        return lines

    assert uvloop.run(talk()) == [b""] * 5


async def test_missing_program_is_an_os_error(tmp_path):
    with pytest.raises(FileNotFoundError):
        await ChildProcess.start([str(tmp_path / "missing")])


def test_start_runs_no_fork_handlers():
    command = [sys.executable, "-c", START_WITH_A_FORK_HANDLER]

    assert subprocess.run(command, capture_output=True, check=True, timeout=50).stdout == b""


class SlowToDie(subprocess.Popen):
    """Like a process that waits for a disk, it exits only later: when its input ends."""

    def kill(self):
        pass


async def test_child_that_exits_after_the_wait_leaves_no_zombie():
    process, (ours, theirs) = SlowToDie(["cat"], stdin=subprocess.PIPE), socket.socketpair()
    with theirs, process.stdin:
        await ChildProcess(process, *await asyncio.open_unix_connection(sock=ours)).kill(wait_s=0)

    await polling.until(lambda: process.returncode == 0)
